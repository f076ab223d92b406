title: A profile that one member creates, changes, renames or deletes is so on every member
steps:
  - {ask: POST /1.0/profiles, body: {name: $unique, config: {user.step: made}}}
  - {ask: POST /1.0/profiles, body: {name: $unique}, via: other, assert: fail}
  - {ask: GET /1.0/profiles/$unique, via: each, shows: {config: {user.step: made}}}
  - {ask: PATCH /1.0/profiles/$unique, body: {config: {user.step: changed}}, via: other}
  - {ask: GET /1.0/profiles/$unique, via: each, shows: {config: {user.step: changed}}}
  - {ask: POST /1.0/profiles/$unique, body: {name: renamed-$unique}}
  - {ask: GET /1.0/profiles/$unique, via: each, status: 404}
  - {ask: DELETE /1.0/profiles/renamed-$unique, via: other}
  - {ask: GET /1.0/profiles, via: each, lacks: $unique}
