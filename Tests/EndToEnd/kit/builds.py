"""Keeps the unoptimized program out of measurements."""

import argparse
import os

from kit.system import ROOT, Failure, run


def is_optimized(program: str) -> bool:
    return "unoptimized" not in run(ROOT, program, "version")


def measurable(path: str) -> str:
    """An argument type that returns the absolute path of an optimized program."""
    program = os.path.abspath(path)
    try:
        if is_optimized(program):
            return program
    except (OSError, Failure) as error:
        raise argparse.ArgumentTypeError(f"{path} does not run: {error}") from error
    raise argparse.ArgumentTypeError(
        f"{path} is unoptimized; measure the program of Deploy/build or of Deploy/swift program")
