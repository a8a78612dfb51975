"""The database's threads decode rows concurrently, which must not crash the service."""

import subprocess
import sys

# The nested annotation is evaluated while msgspec analyzes `Row`. A second thread decodes a `Row` meanwhile.
FIRST_DECODING = """
import threading

import msgspec

def decode():
    print(msgspec.convert({"progress": {"done": 1}}, Row).progress.done)

other = threading.Thread(target=decode)

def int_after_other_thread():
    if other.ident is None:
        other.start()
        other.join()
    return int

class Progress(msgspec.Struct):
    done: "int_after_other_thread()"

class Row(msgspec.Struct):
    progress: Progress

decode()
"""


def test_two_threads_decode_a_type_for_the_first_time():
    process = subprocess.run(
        [sys.executable, "-c", FIRST_DECODING], capture_output=True, text=True, timeout=60, check=False
    )
    assert (process.returncode, process.stdout.split()) == (0, ["1", "1"]), process.stderr
