blank_issues_enabled: true
contact_links:
  - name: Report a vulnerability
    url: https://github.com/gossipstore/gossipstore/security/advisories/new
    about: Report it privately, if it breaks a promise of docs/security.md.
  - name: Look up an error code
    url: https://github.com/gossipstore/gossipstore/blob/main/docs/errors.md
    about: Each code has a remedy there.
