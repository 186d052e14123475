"""BLAKE3, which no dependency has. It hashes only a few public bytes for each view; see `joint_key`."""

import struct

_IV = (0x6A09E667, 0xBB67AE85, 0x3C6EF372, 0xA54FF53A, 0x510E527F, 0x9B05688C, 0x1F83D9AB, 0x5BE0CD19)
_PERMUTATION = (2, 6, 3, 10, 7, 0, 4, 13, 1, 11, 12, 5, 9, 14, 15, 8)
_COLUMNS = ((0, 4, 8, 12), (1, 5, 9, 13), (2, 6, 10, 14), (3, 7, 11, 15))
_DIAGONALS = ((0, 5, 10, 15), (1, 6, 11, 12), (2, 7, 8, 13), (3, 4, 9, 14))
_CHUNK_START, _CHUNK_END, _PARENT, _ROOT, _KEYED = 1, 2, 4, 8, 16
_BLOCK, _CHUNK = 64, 1024
_WORD = 2**32 - 1


def _compress(chain: bytes, block: bytes, counter: int, flags: int) -> bytes:
    state = [*struct.unpack("<8I", chain), *_IV[:4], counter & _WORD, counter >> 32, len(block), flags]
    words = list(struct.unpack("<16I", block.ljust(_BLOCK, b"\0")))
    for _ in range(7):
        for step, (a, b, c, d) in enumerate(_COLUMNS + _DIAGONALS):
            for word, first, second in ((words[2 * step], 16, 12), (words[2 * step + 1], 8, 7)):
                state[a] = (state[a] + state[b] + word) & _WORD
                mixed = state[d] ^ state[a]
                state[d] = (mixed >> first | mixed << 32 - first) & _WORD
                state[c] = (state[c] + state[d]) & _WORD
                mixed = state[b] ^ state[c]
                state[b] = (mixed >> second | mixed << 32 - second) & _WORD
        words = [words[at] for at in _PERMUTATION]
    return struct.pack("<8I", *(state[at] ^ state[at + 8] for at in range(8)))


def _subtree(data: bytes, chunk: int, key: bytes, mode: int, root: int) -> bytes:
    """The chaining value of the chunks from number `chunk` on."""
    if len(data) > _CHUNK:
        left = 1 << ((len(data) - 1) // _CHUNK).bit_length() - 1
        halves = _subtree(data[: left * _CHUNK], chunk, key, mode, 0)
        halves += _subtree(data[left * _CHUNK :], chunk + left, key, mode, 0)
        return _compress(key, halves, 0, mode | _PARENT | root)
    chain = key
    for at in range(0, max(len(data), 1), _BLOCK):
        flags = (0 if at else _CHUNK_START) | (_CHUNK_END | root if at + _BLOCK >= len(data) else 0)
        chain = _compress(chain, data[at : at + _BLOCK], chunk, mode | flags)
    return chain


def blake3(data: bytes, key: bytes | None = None) -> bytes:
    return _subtree(data, 0, key or struct.pack("<8I", *_IV), _KEYED if key else 0, _ROOT)
