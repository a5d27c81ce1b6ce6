# The image that takes the place of LocalStack's; see docs/use/test-suites.md#testcontainers. Build it after that of a node:
#
#   docker build --file deploy/container/localstack.Containerfile --tag keystead-localstack deploy/container
#
# scripts/package makes the same image from this file.

FROM keystead:latest
EXPOSE 4566
ENTRYPOINT ["docker-entrypoint.sh"]
CMD []
