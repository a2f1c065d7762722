#!/usr/bin/env bash
# FreeRedis 1.5.5 with Redis 8.8.0: a client with UseClientSideCaching receives invalidations over RESP2, which is its default. With
# protocol=RESP3 it receives none, reports no error, and Get returns the stale value forever.
#
# Observed three seconds after another client replaced "old" with "new":
#   RESP2: new
#   RESP3: old
#
# Workaround: keep the default protocol.
#
# Needs micromamba, which fetches Redis from conda-forge, and the .NET SDK. Exits with 0 while the behaviour is unchanged.
set -eu
folder=$(mktemp -d)
server=''
trap '[[ -z $server ]] || kill $server; wait 2>/dev/null; rm -rf "$folder"' EXIT
micromamba create -y -q -p "$folder/env" -c conda-forge redis-server=8.8.0 >/dev/null
"$folder/env/bin/redis-server" --port 29920 --bind 127.0.0.1 --save '' --dir "$folder" --logfile "$folder/log" &
server=$!

mkdir "$folder/client"
cat >"$folder/client/client.csproj" <<'PROJECT'
<Project Sdk="Microsoft.NET.Sdk">
  <PropertyGroup><OutputType>Exe</OutputType><TargetFramework>net11.0</TargetFramework><ImplicitUsings>enable</ImplicitUsings></PropertyGroup>
  <ItemGroup><PackageReference Include="FreeRedis" Version="1.5.5" /></ItemGroup>
</Project>
PROJECT
cat >"$folder/client/Program.cs" <<'PROGRAM'
using FreeRedis;

foreach (var protocol in new[] { "RESP2", "RESP3" })
{
    using var writer = new RedisClient("127.0.0.1:29920");
    using var reader = new RedisClient($"127.0.0.1:29920,protocol={protocol}");
    reader.UseClientSideCaching(new ClientSideCachingOptions { Capacity = 100 });
    writer.Set("key", "old");
    reader.Get("key");
    reader.Get("key");
    writer.Set("key", "new");
    for (var i = 0; i < 30 && reader.Get("key") == "old"; i++)
    {
        Thread.Sleep(100);
    }

    Console.WriteLine($"{protocol}: {reader.Get("key")}");
}
PROGRAM
seen=$(timeout 200 dotnet run --project "$folder/client")
echo "$seen"
[[ $seen == *"RESP2: new"* && $seen == *"RESP3: old"* ]]
