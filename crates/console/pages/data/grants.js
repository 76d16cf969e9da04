// What the user's grants allow, so that nothing else is offered. The API does not tell users their own grants, so each
// is tried with a request that can change nothing. The node still checks every real request.

import { call, hasKey, segment } from "../api.js";
import { ONCE, poll } from "../poll.js";

/**
 * Call it in every drawing of a screen, or the request is repeated.
 * @param {string} method
 * @param {string} path
 * @returns {boolean | null} Null until the node has answered. Any answer but a refusal is a yes.
 */
function isAllowed(method, path) {
  if (!hasKey()) return true;
  const load = async () => {
    const answer = await call(method, path).catch((error) => error);
    return { json: answer.status !== 403, bytes: 0 };
  };
  return poll(`grant ${method} ${path}`, ONCE, load).data;
}

/**
 * The node checks the grant first, and then rejects the release of a lock because it has no token.
 * @param {string} bucket That of a table is "ddb.TABLE".
 */
export const mayWrite = (bucket) => isAllowed("DELETE", `v1/locks/${segment(encodeURIComponent(bucket))}/console`);

export const isAdmin = () => isAllowed("GET", "v1/users");
