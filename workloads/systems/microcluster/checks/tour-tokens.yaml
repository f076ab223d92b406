title: Join tokens can be issued, listed and revoked, and they expire
needs: [microd]
steps:
  - {ask: DELETE $tokens/tourist, expect: any}
  - {ask: POST /core/control/tokens, body: {name: tourist, expire_after: 3600000000000}}
  - {ask: POST /core/control/tokens, body: {name: tourist}, via: other, assert: fail}
  - ask: GET /core/control/tokens
    via: each
    shows: [{name: tourist}]
    lacks:
      - {name: tourist, token: ""}
      - {name: tourist, expires_at: "*0001-01-01*"}
  - {ask: DELETE $tokens/tourist, via: other}
  - {ask: DELETE $tokens/tourist, status: 404}
  - {ask: GET /core/control/tokens, lacks: [{name: tourist}]}
  - {ask: POST /core/control/tokens, body: {name: ""}, assert: fail}
  # A token with a lifetime of a nanosecond is not listed, does not block its name, and is deleted in the end.
  - {ask: POST /core/control/tokens, body: {name: tourist, expire_after: 1}}
  - {ask: GET /core/control/tokens, lacks: [{name: tourist}]}
  - {ask: POST /core/control/tokens, body: {name: tourist, expire_after: 1}}
  - {ask: POST /core/control/tokens, body: {name: tourist, expire_after: 1}}
  - ask: POST $sql
    body: {query: "SELECT count(*) FROM core_token_records WHERE name = 'tourist'"}
    within: 25s
    shows: {Results: [{rows: [[0]]}]}
  - {shell: "microd --state-dir=$state token tourist | base64 -d", shows: $other_address}
  - {shell: "microd --state-dir=$state revoke tourist", assert: ok}
