# Three nodes in the namespace keystead. deploy/README.md describes the Secrets that they need.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: keystead

resources:
  - namespace.yaml
  - services.yaml
  - statefulset.yaml
  - poddisruptionbudget.yaml

# The name of the ConfigMap contains a hash of its content, so a change of keystead.toml starts a
# rolling update.
configMapGenerator:
  - name: keystead
    files: [keystead.toml]

# The registry and the tag of the image.
images:
  - name: keystead
    newName: keystead
    newTag: 0.7.0-dev
