"""Decides whether a program that reads the old output can read the new one."""

import json


def missing(old: str, new: str) -> list[str]:
    r"""The old lines that the new output lacks. It may add lines, and fields of JSON objects.

    >>> missing('a\n{"b":[{"c":1}]}\n', 'a\nnew\n{"b":[{"c":1,"d":2}]}\n')
    []
    >>> missing("a\nb\n", "b\na\n"), missing("a", "a\n"), missing("a\n", "a b\n")
    (['b\n'], ['a'], ['a\n'])
    >>> [len(missing('{"a":[1]}', new)) for new in ('{"b":[1]}', '{"a":[true]}', '{"a":[]}')]
    [1, 1, 1]
    """
    rest = new.splitlines(keepends=True)
    lacking = []
    for line in old.splitlines(keepends=True):
        found = next((at for at, other in enumerate(rest) if is_kept(line, other)), None)
        if found is None:
            lacking.append(line)
        else:
            del rest[: found + 1]
    return lacking


def is_kept(old: str, new: str) -> bool:
    try:
        return old == new or old.startswith("{") and is_within(json.loads(old), json.loads(new))
    except ValueError:
        return False


def is_within(old: object, new: object) -> bool:
    if isinstance(old, dict) and isinstance(new, dict):
        return all(name in new and is_within(value, new[name]) for name, value in old.items())
    if isinstance(old, list) and isinstance(new, list):
        return len(old) == len(new) and all(map(is_within, old, new))
    return type(old) is type(new) and old == new
