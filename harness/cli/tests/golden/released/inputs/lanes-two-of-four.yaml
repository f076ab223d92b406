lanes:
  - name: first-1
    fault: stop
    target: leader
    start: 8s..10s
    duration: 100s
    count: 1
    end: {with: second-1, when: observed, after: 2s..4s}
  - name: second-1
    fault: stop
    target: other
    start: {with: first-1, when: asked, after: 0ms..170ms}
    duration: 120s
    count: 1
    end: {with: first-1, when: healed, after: 22s}
  - name: first-2
    fault: stop
    target: one
    start: {with: second-1, when: healed, after: 10s..14s}
    duration: 100s
    count: 1
    end: {with: second-2, when: observed, after: 2s..4s}
  - name: second-2
    fault: stop
    target: other
    start: {with: first-2, when: asked, after: 0ms..170ms}
    duration: 120s
    count: 1
    end: {with: first-2, when: healed, after: 22s}
  - name: first-3
    fault: stop
    target: leader
    start: {with: second-2, when: healed, after: 10s..14s}
    duration: 100s
    count: 1
    end: {with: second-3, when: observed, after: 2s..4s}
  - name: second-3
    fault: stop
    target: other
    start: {with: first-3, when: asked, after: 0ms..170ms}
    duration: 120s
    count: 1
    end: {with: first-3, when: healed, after: 22s}
  - name: first-4
    fault: stop
    target: one
    start: {with: second-3, when: healed, after: 10s..14s}
    duration: 100s
    count: 1
    end: {with: second-4, when: observed, after: 2s..4s}
  - name: second-4
    fault: stop
    target: other
    start: {with: first-4, when: asked, after: 0ms..170ms}
    duration: 120s
    count: 1
    end: {with: first-4, when: healed, after: 22s}
  - name: first-5
    fault: stop
    target: leader
    start: {with: second-4, when: healed, after: 10s..14s}
    duration: 100s
    count: 1
    end: {with: second-5, when: observed, after: 2s..4s}
  - name: second-5
    fault: stop
    target: other
    start: {with: first-5, when: asked, after: 0ms..170ms}
    duration: 120s
    count: 1
    end: {with: first-5, when: healed, after: 22s}
  - name: first-6
    fault: stop
    target: one
    start: {with: second-5, when: healed, after: 10s..14s}
    duration: 100s
    count: 1
    end: {with: second-6, when: observed, after: 2s..4s}
  - name: second-6
    fault: stop
    target: other
    start: {with: first-6, when: asked, after: 0ms..170ms}
    duration: 120s
    count: 1
    end: {with: first-6, when: healed, after: 22s}
