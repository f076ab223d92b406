# Every field of a lane.
lanes:
  - name: cut
    fault: partition
    target: leader
    start: 10s..15s
    duration: 20s..25s
    interval: 10s
    count: 2
  - name: death
    fault: kill
    target: other
    start: { with: cut, when: observed, after: 2s }
    end: { with: cut, when: healed, after: 0s..1s }
  - name: late
    fault: pause
    target: subject
    trigger: log="became leader"
  - name: subject_too
    fault: restart
    target: subject
    start: { with: late, when: asked, after: 100ms..200ms }
  - name: leap
    fault: clock/by=-250ms
    start: 1s
  - name: lossy
    fault: loss/share=40%
    target: n2+n3
    trigger: join.done+1s
  - fault: cpu
    duration: 5s
