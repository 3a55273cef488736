# The image of compose.yaml. scripts/package copies this file to target/packages/sandbox, beside root.tar.
FROM scratch
ADD root.tar /
USER 10001:10001
WORKDIR /tmp
ENV PATH=/usr/bin:/bin STRONGROOM_CONFIG=/tmp/.strongroom/users/initiator.toml
ENTRYPOINT ["/usr/bin/strongroom-sandbox"]
CMD ["--bind", "0.0.0.0"]
