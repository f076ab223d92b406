# The walks of LXD and Incus, besides those of ../../../checks/walks.yaml.

# Groups say where instances may go. The second member is alone in its group.
- name: evacuation-with-groups
  setting: holdings=true+cluster-groups=1,2,1
  situations:
    - evacuate/3/all-up
    - restore/3/all-up
