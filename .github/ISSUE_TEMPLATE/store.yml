name: A bug in the store
description: The npm package loses data, does not sync, throws or is slow.
labels: [bug]
body:
  - type: markdown
    attributes:
      value: >-
        This report is public. Leave out invitation links, phrases, secrets and tokens, because they give access to
        your data. If data seems lost, do not clear the browser's storage: another device or a sibling may have it.
  - type: textarea
    id: steps
    attributes:
      label: Steps
      description: >-
        Name the devices and tabs, and say which were offline. A failing test on the
        [simulated network](https://github.com/gossipstore/gossipstore/blob/main/docs/guides/testing.md), with its
        seed, is the best report.
    validations:
      required: true
  - type: textarea
    id: result
    attributes:
      label: Expected and actual result
    validations:
      required: true
  - type: input
    id: versions
    attributes:
      label: Versions
      placeholder: "@gossipstore/core 0.2.0, relay 0.2.0, Firefox on Android"
    validations:
      required: true
  - type: textarea
    id: status
    attributes:
      label: Status
      description: The value of `store.status` on each device.
      render: json
  - type: textarea
    id: console
    attributes:
      label: Console
      description: >-
        The output with the [debug engine](https://github.com/gossipstore/gossipstore/blob/main/docs/guides/testing.md#the-debug-engine).
      render: text
