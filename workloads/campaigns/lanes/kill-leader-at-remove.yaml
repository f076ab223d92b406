# A run in which no removal succeeds is unknown. On microcluster, one removal that is cut short can block all later ones,
# so the first kill waits until some have succeeded.
lanes:
  - { fault: kill, target: leader, trigger: remove, start: 20s, duration: 10s, interval: 30s }
