# The life of a key as the module amazon.aws.kms_key manages it. Every change is made twice: the
# second time there must be nothing left to do. The variable `alias` is the key's name.
# Ansible masks every word that equals the secret access key, which is `test`.
- name: The life of a key
  hosts: localhost
  connection: local
  gather_facts: false
  tasks:
    - name: Create
      amazon.aws.kms_key: &created
        alias: "{{ alias }}"
        description: made by Ansible
        tags:
          Name: example
          env: staging
      register: first

    - name: Create again
      amazon.aws.kms_key: *created
      register: second

    - name: The key is as wanted, and made once
      ansible.builtin.assert:
        that:
          - first is changed
          - second is not changed
          - first.key_id == second.key_id
          - second.key_state == "Enabled"
          - second.description == "made by Ansible"
          - 'second.tags == {"Name": "example", "env": "staging"}'
          - alias.removeprefix("alias/") in second.aliases

    - name: Update
      amazon.aws.kms_key: &updated
        alias: "{{ alias }}"
        description: changed by Ansible
        enabled: false
        tags:
          Name: renamed
        purge_tags: true
      register: first

    - name: Update again
      amazon.aws.kms_key: *updated
      register: second

    - name: The key is changed
      ansible.builtin.assert:
        that:
          - first is changed
          - second is not changed
          - second.key_state == "Disabled"
          - second.description == "changed by Ansible"
          - 'second.tags == {"Name": "renamed"}'

    - name: Enable
      amazon.aws.kms_key:
        alias: "{{ alias }}"
        enabled: true
      register: first

    - name: Delete
      amazon.aws.kms_key: &deleted
        alias: "{{ alias }}"
        state: absent
        pending_window: 7
      register: second

    - name: Delete again
      amazon.aws.kms_key: *deleted
      register: third

    - name: The key is on its way out
      ansible.builtin.assert:
        that:
          - first is changed
          - first.key_state == "Enabled"
          - second is changed
          - third is not changed
