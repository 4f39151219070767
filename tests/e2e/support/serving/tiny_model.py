"""A model of 17 MB that llama-server loads and that emits random letters, as a GGUF file."""

import math
import string
import struct
from typing import Final

CONTEXT_TOKENS: Final = 32768
WIDTH, LAYERS, HIDDEN, HEADS = 256, 4, 1024, 4

_VERSION: Final = 3
_ALIGNMENT_BYTES: Final = 32
_UINT32, _INT32, _FLOAT32, _STRING, _ARRAY = 4, 5, 6, 8, 9
_FLOAT32_TENSOR: Final = 0
_NORMAL, _UNKNOWN, _CONTROL, _BYTE = 1, 2, 3, 6
# The first three have the IDs that llama.cpp assumes by default.
_TOKEN_TYPES: Final = {
    "<unk>": _UNKNOWN,
    "<s>": _CONTROL,
    "</s>": _CONTROL,
    **{f"<0x{byte:02X}>": _BYTE for byte in range(256)},
    **{f"\u2581{letter}": _NORMAL for letter in string.ascii_lowercase},
}
LETTER_TOKEN: Final = len(_TOKEN_TYPES) - 1

Tensor = tuple[tuple[int, ...], bytes]
"""The dimensions, starting with the length of a row, and the values."""


def tiny_model() -> bytes:
    metadata, tensors = _metadata(), _tensors()
    header = b"GGUF" + struct.pack("<IQQ", _VERSION, len(tensors), len(metadata))
    for key, value in metadata.items():
        header += _string(key) + value
    data = bytearray()
    for name, (shape, values) in tensors.items():
        header += _string(f"{name}.weight")
        header += struct.pack(f"<I{len(shape)}QIQ", len(shape), *shape, _FLOAT32_TENSOR, len(data))
        data += _padded(values)
    return _padded(header) + data


def _metadata() -> dict[str, bytes]:
    llama = struct.pack("<I", _STRING) + _string("llama")
    types = [struct.pack("<i", kind) for kind in _TOKEN_TYPES.values()]
    return {
        "general.architecture": llama,
        "llama.context_length": struct.pack("<II", _UINT32, CONTEXT_TOKENS),
        "llama.embedding_length": struct.pack("<II", _UINT32, WIDTH),
        "llama.block_count": struct.pack("<II", _UINT32, LAYERS),
        "llama.feed_forward_length": struct.pack("<II", _UINT32, HIDDEN),
        "llama.attention.head_count": struct.pack("<II", _UINT32, HEADS),
        "llama.attention.layer_norm_rms_epsilon": struct.pack("<If", _FLOAT32, 1e-5),
        "tokenizer.ggml.model": llama,
        "tokenizer.ggml.tokens": _array(_STRING, [_string(token) for token in _TOKEN_TYPES]),
        "tokenizer.ggml.token_type": _array(_INT32, types),
    }


def _tensors() -> dict[str, Tensor]:
    # Only letters get a high score, so the output is always valid UTF-8.
    scores = b""
    for kind in _TOKEN_TYPES.values():
        score = 30 if kind == _NORMAL else 0
        scores += struct.pack("<f", score / WIDTH) * WIDTH
    tensors = {
        "token_embd": _filled(1, WIDTH, len(_TOKEN_TYPES)),
        "output_norm": _filled(1, WIDTH),
        "output": ((WIDTH, len(_TOKEN_TYPES)), scores),
    }
    # The layers change nothing. They are there to make each token cost time.
    for layer in range(LAYERS):
        for name in ("attn_norm", "ffn_norm"):
            tensors[f"blk.{layer}.{name}"] = _filled(1, WIDTH)
        for name in ("attn_q", "attn_k", "attn_v", "attn_output"):
            tensors[f"blk.{layer}.{name}"] = _filled(0, WIDTH, WIDTH)
        for name in ("ffn_gate", "ffn_up"):
            tensors[f"blk.{layer}.{name}"] = _filled(0, WIDTH, HIDDEN)
        tensors[f"blk.{layer}.ffn_down"] = _filled(0, HIDDEN, WIDTH)
    return tensors


def _filled(value: float, *shape: int) -> Tensor:
    return shape, struct.pack("<f", value) * math.prod(shape)


def _string(text: str) -> bytes:
    encoded = text.encode()
    return struct.pack("<Q", len(encoded)) + encoded


def _array(kind: int, items: list[bytes]) -> bytes:
    return struct.pack("<IIQ", _ARRAY, kind, len(items)) + b"".join(items)


def _padded(data: bytes) -> bytes:
    return data + bytes(-len(data) % _ALIGNMENT_BYTES)
