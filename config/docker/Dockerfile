# The image runs an Odradek node or the CLI. Build and run it from the repository root:
#
#   docker build --file config/docker/Dockerfile --tag odradek .
#   docker run --name odradek --publish 7001:7001 --publish 9091:9091 --volume odradek:/var/lib/odradek \
#     --stop-timeout 60 --memory 2g --env ODRADEK_EDITION=2027 \
#     --env ODRADEK_NODE_ID=1 --env ODRADEK_VOTERS=1@localhost:7001 --env ODRADEK_ADVERTISED_HOST=localhost \
#     --env ODRADEK_TOPIC_DEFAULTS_REPLICATION_FACTOR=1 odradek
#   docker exec odradek odradek topics list
#
# The node fits its limits to --memory. In a cluster, also set ODRADEK_RACK to the zone or rack of each host.
# The image itself has no edition, because pulling it must not change the defaults of an existing volume: the edition erases
# deleted data, for example. Read docs/reference/editions.md before you add the variable to a node that ran without it.
#
# Clients connect to the advertised addresses. If you publish different ports, also set ODRADEK_ADVERTISED_PORT and
# ODRADEK_KAFKA_ADVERTISED_PORT. See compose.yaml for three nodes with a listener for external clients.
#
# The image also runs sources, sinks and mirrors, and includes their client libraries: "docker run ... odradek sink postgres ...".
# Containers that share the host's network each need their own ODRADEK_HEALTH_PORT and ODRADEK_CONNECTOR_HEALTH_PORT.
ARG NODE_IMAGE=node:26-bookworm-slim

FROM ${NODE_IMAGE} AS build
WORKDIR /build
COPY package.json package-lock.json ./
RUN npm ci --ignore-scripts --no-audit --no-fund --loglevel=error
COPY esbuild.config.mjs tsconfig.json ./
COPY config/build ./config/build
COPY config/release ./config/release
COPY src ./src
# npm prune would remove the sinks' client libraries, which are optional peers. Making them dependencies keeps their locked versions.
# React, NestJS and tsx are for applications, which the image does not run.
RUN node esbuild.config.mjs node console \
 && node -e "const p = require('./package.json'); \
      for (const name of Object.keys(p.peerDependencies).filter((name) => !/^(react|@nestjs|tsx)/.test(name))) { \
        p.dependencies[name] = p.devDependencies[name]; delete p.devDependencies[name]; } \
      fs.writeFileSync('package.json', JSON.stringify({ ...p, peerDependencies: {}, peerDependenciesMeta: {} }));" \
 && npm prune --omit=dev --ignore-scripts --no-audit --no-fund

FROM ${NODE_IMAGE}
WORKDIR /opt/odradek
COPY --from=build /build/node_modules ./node_modules
COPY --from=build /build/dist ./dist
COPY package.json LICENSE ./
COPY bin ./bin
RUN ln -s /opt/odradek/bin/odradek /usr/local/bin/odradek \
 && install --directory --owner=node --group=node --mode=750 /var/lib/odradek
ENV NODE_ENV=production \
    UV_THREADPOOL_SIZE=16 \
    ODRADEK_DATA_DIR=/var/lib/odradek \
    ODRADEK_HOST=0.0.0.0 \
    ODRADEK_PORT=7001 \
    ODRADEK_HEALTH_PORT=7080 \
    ODRADEK_CONNECTOR_HEALTH_PORT=7079 \
    ODRADEK_KAFKA_PORT=9091
# The base image's "node" user. The id is numeric so that Kubernetes can verify runAsNonRoot.
USER 1000:1000
VOLUME /var/lib/odradek
EXPOSE 7001 9091
# The health port serves plain HTTP, so the check also works with TLS and with required client certificates.
# If no node listens there, the container may run a connector, which has another port so that it never takes a node's.
HEALTHCHECK --interval=5s --timeout=3s --start-period=60s --retries=6 \
  CMD ["node", "-e", "const get = (port) => fetch(`http://127.0.0.1:${port}/healthz`); get(process.env.ODRADEK_HEALTH_PORT).catch(() => get(process.env.ODRADEK_CONNECTOR_HEALTH_PORT)).then(({ ok }) => process.exit(ok ? 0 : 1), () => process.exit(1))"]
# Node.js runs as process 1, without a shell or init, so it receives SIGTERM directly and shuts down gracefully.
ENTRYPOINT ["node", "/opt/odradek/bin/odradek"]
CMD ["start"]
