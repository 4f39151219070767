"""Products of float32 arrays, whatever earlier calls have left on the stack."""

import ctypes

import numpy as np

from springtide.engine.devices.cells import count_per_row

SIGNALLING_NAN = 0x7FA00000


class Filler(ctypes.Structure):
    _fields_ = (("words", ctypes.c_uint32 * 8192),)


def leave_nans_on_the_stack():
    # A structure that is passed by value is copied onto the stack.
    filler = Filler.from_buffer(np.full(8192, SIGNALLING_NAN, np.uint32))
    ctypes.CFUNCTYPE(None, Filler)(("getpid", ctypes.CDLL(None)))(filler)


def test_product_with_five_columns_is_exact_and_does_not_warn():
    cells = np.ones((6, 5), np.bool_)
    leave_nans_on_the_stack()

    with np.errstate(invalid="raise"):
        assert count_per_row(cells).tolist() == [5] * 6
