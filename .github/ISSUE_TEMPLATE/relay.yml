name: A bug in the relay or the command line
description: A program fails, refuses members or uses too many resources.
labels: [bug]
body:
  - type: markdown
    attributes:
      value: This report is public. Leave out keys, phrases, tokens, and the credentials of your database and bucket.
  - type: textarea
    id: steps
    attributes:
      label: Steps
      description: Include the command with its options, and any proxy in front of the relay.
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
      label: Version and system
      placeholder: 0.2.0 from the Debian package, on arm64
    validations:
      required: true
  - type: textarea
    id: log
    attributes:
      label: Log
      render: text
