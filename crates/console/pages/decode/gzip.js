// Unpacking gzip, up to a bound.

/** A kilobyte may unpack to a megabyte, so no more is done than can be shown. */
export const UNPACKED_BYTES_MAX = 1 << 20;
/** A browser unpacks all of a piece before it yields any of it. */
const PIECE_BYTES = 1024;

/** @param {Uint8Array} bytes */
export const isGzip = (bytes) => bytes[0] === 0x1f && bytes[1] === 0x8b && bytes[2] === 8;

/**
 * @param {Uint8Array} packed
 * @returns {Promise<{bytes: Uint8Array, isCut: boolean}>}
 * @throws If the bytes are no valid gzip.
 */
export async function gunzip(packed) {
  let offset = 0;
  const pieces = new ReadableStream({
    pull(controller) {
      controller.enqueue(packed.slice(offset, offset + PIECE_BYTES));
      offset += PIECE_BYTES;
      if (offset >= packed.length) controller.close();
    },
  });
  const reader = pieces.pipeThrough(new DecompressionStream("gzip")).getReader();
  const chunks = [];
  let length = 0;
  while (length <= UNPACKED_BYTES_MAX) {
    const { done, value } = await reader.read();
    if (done) break;
    chunks.push(value);
    length += value.length;
  }
  await reader.cancel();
  const start = await new Blob(chunks).slice(0, UNPACKED_BYTES_MAX).arrayBuffer();
  return { bytes: new Uint8Array(start), isCut: length > UNPACKED_BYTES_MAX };
}
