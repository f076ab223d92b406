# The profiles of Incus, as far as the test needs them.
swagger: "2.0"
basePath: /1.0
paths:
  /profiles:
    get: {}
    post: {parameters: [{in: body, schema: {properties: {name: &text {type: string}, description: *text}}}]}
  /profiles/{name}:
    get: {}
    put: {parameters: [{in: body, schema: {properties: {description: *text}}}]}
    post: {parameters: [{in: body, schema: {properties: {name: *text}}}]}
    delete: {}
