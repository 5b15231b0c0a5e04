#!/usr/bin/env bash
# A wrapper for rustc that turns features of dependencies off: each `--cfg=without="name"` among
# the arguments removes the feature `name`. Cargo cannot turn off a feature that another dependency
# has turned on. If code needs a removed feature, it does not compile.
arguments=()
for argument; do
  if [[ $argument == feature=* && " $* " == *" --cfg=without=${argument#feature=} "* ]]; then
    argument=without=${argument#feature=}
  fi
  arguments+=("$argument")
done
exec "${arguments[@]}"
