# The images of a published cluster. The build context is this package's tools folder, which contains the programs.
FROM mcr.microsoft.com/dotnet/aspnet:11.0 AS programs

# The architecture comes from uname, because only BuildKit sets TARGETARCH.
COPY . /tools
RUN runtime=linux-$(uname -m | sed 's/x86_64/x64/; s/aarch64/arm64/'); \
    test -d /tools/$runtime || { echo "No programs for $runtime. Use a package from 'dotnet pack src/KvStore.Hosting'."; exit 1; }; \
    mv /tools/$runtime /app && chmod -R a+rX /app

FROM mcr.microsoft.com/dotnet/aspnet:11.0 AS base

# A volume mounted at one of these paths inherits this owner.
RUN mkdir /data /secret /backups /dashboard && chown $APP_UID:$APP_UID /data /secret /backups /dashboard
RUN printf '#!/bin/sh\nexec dotnet /app/KvStore.Cli.dll "$@"\n' >/usr/local/bin/kvstore \
    && chmod 755 /usr/local/bin/kvstore
WORKDIR /
USER $APP_UID
COPY --from=programs /app /app

FROM base AS web
HEALTHCHECK --interval=5s --timeout=10s --start-period=120s CMD ["dotnet", "/app/KvStore.Web.dll", "--health-check"]
ENTRYPOINT ["dotnet", "/app/KvStore.Web.dll"]

FROM base AS node
HEALTHCHECK --interval=5s --timeout=10s --start-period=120s CMD ["dotnet", "/app/KvStore.Node.dll", "--health-check"]
ENTRYPOINT ["dotnet", "/app/KvStore.Node.dll"]
