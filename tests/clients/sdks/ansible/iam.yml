# The life of entities as the modules amazon.aws.iam_* manage them. Every change is made twice: the second
# time there must be nothing left to do. The variable `name` is in all their names.
- name: The life of users, groups, roles and policies
  hosts: localhost
  connection: local
  gather_facts: false
  vars:
    document:
      Version: "2012-10-17"
      Statement:
        - { Effect: Allow, Action: ["kms:Decrypt"], Resource: "*" }
    trust:
      Version: "2012-10-17"
      Statement:
        - Effect: Allow
          Action: sts:AssumeRole
          Principal: { AWS: "arn:aws:iam::000000000000:root" }
  tasks:
    - name: Create a managed policy
      amazon.aws.iam_managed_policy: &policy
        name: "{{ name }}"
        policy: "{{ document }}"
        state: present
      register: first

    - name: Create it again
      amazon.aws.iam_managed_policy: *policy
      register: second

    - name: Create a user with policies of the account's own and of AWS's
      amazon.aws.iam_user: &user
        name: "{{ name }}"
        managed_policies:
          - "{{ name }}"
          - arn:aws:iam::aws:policy/AWSKeyManagementServicePowerUser
        tags: { Team: payments }
        state: present
      register: third

    - name: Create it again
      amazon.aws.iam_user: *user
      register: fourth

    - name: Create a group
      amazon.aws.iam_group: &group
        name: "{{ name }}"
        users: ["{{ name }}"]
        managed_policies: ["{{ name }}"]
        state: present
      register: fifth

    - name: Create it again
      amazon.aws.iam_group: *group
      register: sixth

    - name: Create a role
      amazon.aws.iam_role: &role
        name: "{{ name }}"
        assume_role_policy_document: "{{ trust }}"
        managed_policies: ["{{ name }}"]
        create_instance_profile: false
        state: present
      register: seventh

    - name: Create it again
      amazon.aws.iam_role: *role
      register: eighth

    - name: Each was made once
      ansible.builtin.assert:
        that:
          - first is changed and third is changed and fifth is changed and seventh is changed
          - second is not changed
          - fourth is not changed
          - sixth is not changed
          - eighth is not changed

    - name: Delete the role
      amazon.aws.iam_role: { name: "{{ name }}", state: absent, delete_instance_profile: true }

    - name: Delete the group
      amazon.aws.iam_group: { name: "{{ name }}", state: absent }

    - name: Delete the user
      amazon.aws.iam_user: { name: "{{ name }}", state: absent }

    - name: Delete the policy
      amazon.aws.iam_managed_policy: { name: "{{ name }}", state: absent }

    - name: Look for what is left
      amazon.aws.iam_user_info:
        name: "{{ name }}"
      register: left

    - name: Nothing is left
      ansible.builtin.assert:
        that: left.iam_users == []
