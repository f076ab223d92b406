title: A setting of the cluster that one member sets or unsets reaches every member
steps:
  - {ask: PATCH /1.0, body: {config: {images.remote_cache_expiry: "17"}}}
  - {ask: GET /1.0, via: each, shows: {config: {images.remote_cache_expiry: "17"}}}
  - {ask: PATCH /1.0, body: {config: {images.remote_cache_expiry: ""}}, via: other}
  - {ask: GET /1.0, via: each, lacks: {config: {images.remote_cache_expiry: "17"}}}
