title: The members pass a product's own requests on to each other
needs: [microd]
steps:
  - ask: POST /1.0/echo/a%2Fb?key=k&target=$other_name
    via: each
    body: {some: [thing]}
    shows: {member: $other_name, word: a%2Fb, key: k, body: {some: [thing]}, notification: false}
  - {ask: "POST /1.0/echo/a?target=$name", body: 1, shows: {member: $name}}
  - {ask: "POST /1.0/echo/a?target=stranger", body: 1, assert: fail}
  # The other member cannot read an empty body, and its error must come back.
  - {ask: "POST /1.0/echo/a?target=$other_name", assert: fail}
  - ask: POST /1.0/others/a%2Fb?key=k
    via: each
    shows: [{member: $other_name, word: a%2Fb, key: k, body: $name, notification: true}]
    lacks: [{member: $name}]
  - ask: POST /1.0/leader/a?key=k&for=$other_name
    via: each
    shows: {member: $other_name, key: k, body: $name, notification: false}
