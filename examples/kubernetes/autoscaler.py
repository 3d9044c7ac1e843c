#!/usr/bin/env python3
"""A pod for each 6 % of a processor that are used, and as many as were needed at any time of the last minute."""

import json
import sys

needed = []
for line in sys.stdin:
    look = json.loads(line)
    needed = [(time, pods) for time, pods in needed if time > look["time"] - 60]
    needed.append((look["time"], (look["cpu"] or 0) / 0.06))
    print(max(pods for _, pods in needed), flush=True)
