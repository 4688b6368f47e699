# In the root of the repository: docker build --pull -f config/container/Dockerfile -t quorate .

# The bundle is JavaScript, so one build serves all platforms.
FROM --platform=$BUILDPLATFORM node:26-trixie-slim AS pack
WORKDIR /src
COPY . .
RUN npm ci --workspaces --include=dev --ignore-scripts && npm run pack

# On the target platform, because npm chooses the native libraries by it.
FROM node:26-trixie-slim AS install
COPY --from=pack /src/quorate-*.tgz /tmp/
RUN npm install --global --ignore-scripts --prefix /opt/quorate /tmp/quorate-*.tgz \
 && cd /opt/quorate/lib/node_modules/quorate/node_modules/classic-level \
 && rm -r deps prebuilds/android-* prebuilds/darwin-* prebuilds/win32-* \
 && cd /opt/quorate/bin \
 && ln -s quorate-service ipfs-cluster-service \
 && ln -s quorate-ctl ipfs-cluster-ctl

# Not Alpine, because LevelDB has no build for musl on arm64.
FROM debian:trixie-slim
LABEL org.opencontainers.image.title=Quorate org.opencontainers.image.licenses="Apache-2.0 OR MIT"
# The folder, the user and the group are those of IPFS Cluster's image, so its volumes fit.
ENV IPFS_CLUSTER_PATH=/data/ipfs-cluster PATH=/opt/quorate/bin:$PATH
RUN apt-get update \
 && apt-get install --yes --no-install-recommends tini libatomic1 libstdc++6 \
 && rm -rf /var/lib/apt/lists/* \
 && useradd --uid 1000 --gid 100 --create-home ipfs \
 && install -d -o 1000 -g 100 -m 700 $IPFS_CLUSTER_PATH
COPY --from=install /usr/local/bin/node /usr/local/bin/
COPY --from=install /usr/local/LICENSE /usr/local/share/doc/node/
COPY --from=install /opt/quorate /opt/quorate
COPY --chmod=755 config/container/*.sh config/container/*.mjs config/container/quorate-offline /usr/local/bin/

USER 1000:100
VOLUME /data/ipfs-cluster
EXPOSE 4001 8080 9094 9095 9096 9097
HEALTHCHECK --interval=15s --timeout=10s --start-period=2m CMD ["health-check.mjs"]
# The first process gets only the signals that it handles, and must collect the processes that others leave behind.
ENTRYPOINT ["tini", "--", "entrypoint.sh"]
CMD ["daemon"]
