"""A line with delay, loss and a limited rate, between two new network interfaces.

Usage: line.py INTERFACE INTERFACE DELAY_MS LOSS_PERCENT BYTES_PER_SECOND

Returns when the interfaces exist, and goes on in the background. Linux's netem does the same, but
the kernels of many containers lack it.
"""

import collections
import fcntl
import os
import random
import select
import struct
import sys
import time

TUNSETIFF = 0x400454CA
TAP_WITHOUT_HEADER = 0x1002
# Like a home router, the line drops packets that would wait for longer, in seconds.
QUEUED_MAX = 0.1
# Packets are moved in batches of this many seconds, which leaves the processor to the browsers.
BATCH = 0.001

delay, loss, rate = float(sys.argv[3]) / 1000, float(sys.argv[4]) / 100, float(sys.argv[5])


def open_tap(name):
    tap = os.open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK)
    fcntl.ioctl(tap, TUNSETIFF, struct.pack("16sH22x", name.encode(), TAP_WITHOUT_HEADER))
    return tap


class Direction:
    def __init__(self, source, target):
        self.source, self.target = source, target
        self.packets = collections.deque()
        self.free_at = 0.0

    def move(self, now):
        try:
            while True:
                packet = os.read(self.source, 2048)
                if random.random() >= loss and self.free_at - now < QUEUED_MAX:
                    self.free_at = max(self.free_at, now) + len(packet) / rate
                    self.packets.append((self.free_at + delay, packet))
        except BlockingIOError:
            pass
        while self.packets and self.packets[0][0] <= now:
            try:
                os.write(self.target, self.packets.popleft()[1])
            except OSError:
                pass  # The interface is down.


taps = [open_tap(name) for name in sys.argv[1:3]]
if os.fork():
    sys.exit()
os.closerange(0, 3)
# A real line does not pause while the computers are busy.
os.nice(-15)
directions = [Direction(*taps), Direction(*reversed(taps))]
while True:
    if any(direction.packets for direction in directions):
        time.sleep(BATCH)
    else:
        select.select(taps, [], [])
    for direction in directions:
        direction.move(time.monotonic())
