lanes:
  - { name: entered, fault: kill, target: n4, trigger: "fn=main.run#2" }
  - { name: joining, fault: kill, target: subject, trigger: join/fn=main.run, count: 1 }
  - { name: made, fault: stop, target: subject, trigger: "file=created:snapshot-*" }
  - { name: asked, fault: partition, target: n1+n2|n3+n4+n5, trigger: "query=sql:SELECT count(*) > 10 FROM elements" }
  - { name: pending, fault: pause, target: subject, trigger: "view=database:n4:pending" }
