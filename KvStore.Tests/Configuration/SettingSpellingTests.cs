using KvStore.Client;
using KvStore.Node.Configuration;
using KvStore.Storage;
using KvStore.Transport;
using Microsoft.Extensions.Configuration;

namespace KvStore.Tests.Configuration;

/// <summary>A setting is honored as users of Redis and Kubernetes write it, or refused with its cause.</summary>
public sealed class SettingSpellingTests : IDisposable
{
    private const string Password = "s3cret-s3cret-s3cret";

    private readonly TemporaryFolder _folder = new();

    public void Dispose() => _folder.Dispose();

    [Theory]
    [InlineData("", "--requirepass", Password)]
    [InlineData("", $"--requirepass={Password}")]
    [InlineData("", $"--requirepass {Password}")]
    [InlineData("", "redis-server", "--save", "60", "1", "--requirepass", Password, "--appendonly", "yes")]
    [InlineData("", "valkey-server", "--save", "", "--redis-password", Password)]
    [InlineData("", $"REDIS_PASSWORD={Password}")]
    [InlineData("", "/REDIS_PASSWORD", Password)]
    [InlineData("", $"--requirepass \"{Password}\"", "--save 60 1", "--bind", "0.0.0.0", "::")]
    [InlineData($"VALKEY_PASSWORD={Password}")]
    [InlineData($"RedisPassword={Password} REDIS_PASSWORD=")]
    [InlineData($"REDIS_PASS={Password}", "--requirepass", Password)]
    [InlineData($"REDIS_PASSWORD={Password} ALLOW_EMPTY_PASSWORD=yes REDIS_REPLICATION_MODE=master")]
    public void A_password_is_set(string variables, params string[] args) =>
        Assert.Equal(Password, Read(variables, args).RedisPassword);

    [Theory]
    [InlineData($"{Password}\n")]
    [InlineData($"\uFEFF{Password}\r\n\r\n")]
    public void Every_secret_can_be_in_a_file(string content)
    {
        var path = WriteFile(content);

        Assert.All(Settings.All.Where(setting => setting.IsSecret), setting =>
        {
            var settings = new SettingsReader(name => name == $"{setting.Name}_FILE" ? path : null);
            var isShared = setting.Name == "CLUSTER_SECRET";
            Assert.Equal(Password, isShared ? settings.GetClusterSecret() : settings.GetString(setting.Name));
        });
        Assert.Equal(Password, Read("", $"--REDIS_PASSWORD_FILE={path}").RedisPassword);
    }

    [Theory]
    [InlineData("iso-8859-1")]
    [InlineData("utf-16")] // Without a byte order mark.
    public void A_secret_in_another_encoding_is_refused(string encoding)
    {
        var path = WriteFile("");
        File.WriteAllBytes(path, Encoding.GetEncoding(encoding).GetBytes("pässword"));

        Assert.Contains("must be text in UTF-8", ReadError("", $"--REDIS_PASSWORD_FILE={path}"));
    }

    [Theory]
    [InlineData(null, "Could not find")]
    [InlineData("\n", "It is empty")]
    [InlineData("one\ntwo\n", "several lines")]
    public void A_file_without_one_secret_is_refused(string? content, string cause)
    {
        var path = content is null ? Path.Combine(_folder.Path, "missing") : WriteFile(content);

        Assert.Contains(cause, ReadError("", $"--REDIS_PASSWORD_FILE={path}"));
    }

    [Theory]
    [InlineData("Did you mean --requirepass?", "", "--requirpass", Password)]
    [InlineData("Did you mean --REDIS_PASSWORD?", "", "--password", Password)]
    [InlineData("that variable is empty", "", "--requirepass")]
    [InlineData("that variable is empty", "", "--requirepass", "", "--port", "0")]
    [InlineData("that variable is empty", "", "--requirepass", "--appendonly", "yes")]
    [InlineData("nothing has expanded", "", "--requirepass", "$(REDIS_PASSWORD)")]
    [InlineData("nothing has expanded", "", "--requirepass", "$(cat /run/secrets/redis)")]
    [InlineData("Argument 3 is not one setting", "", "--requirepass", "two", Password)]
    [InlineData("Argument 1 is not one setting", "", $"--save 60 1 --requirepass {Password}")]
    [InlineData("Argument 1 is not one setting", "", $"--requirepass {Password} --maxmemory 64mb")]
    [InlineData("Argument 3 is not one setting", "", "--appendonly", "yes", $"-requirepass={Password}")]
    [InlineData("has further arguments", "", $"--appendonly=yes --requirepass={Password}")]
    [InlineData("has further arguments", "", $"--appendonly=yes\n--requirepass={Password}")]
    [InlineData("has further arguments", "", $"--appendonly=yes\nrequirepass {Password}")]
    [InlineData("has further arguments", "", "--appendonly", $"yes REDIS_PASSWORD={Password}")]
    [InlineData("has further arguments", "", "--save", $"REDIS_PASSWORD={Password}")]
    [InlineData("there would be no password", $"KvStore:RedisPassword={Password}")]
    [InlineData("has further arguments", "", "--dir", $"/data --requirepass {Password}")]
    [InlineData("reads no /etc/redis/redis.conf", "", "redis-server", "/etc/redis/redis.conf")]
    [InlineData("reads no /redis.conf", "", "redis-server", "/redis.conf", "--port", "0")]
    [InlineData("ACL SETUSER", "", "--user", "default", "on", $">{Password}", "~*", "+@all")]
    [InlineData("Set REDIS_PASSWORD", $"REDIS_PASS={Password}")]
    [InlineData("Set REDIS_PASSWORD", $"REDIS_PASWORD={Password}")]
    [InlineData("REDIS_PASSWORD is empty", "REDIS_PASSWORD=")]
    [InlineData("REDIS_PASSWORD_FILE is empty", "REDIS_PASSWORD_FILE=")]
    [InlineData("Set REDIS_PASSWORD", "ALLOW_EMPTY_PASSWORD=no PROTECTED_MODE=no")]
    [InlineData("Set REDIS_PASSWORD", $"Redis:Password={Password}")]
    [InlineData("Set REDIS_PASSWORD", $"REDIS_HOST_PASSWORD={Password}")]
    [InlineData("Did you mean CLUSTER_SECRET", $"CLUSTER_SECERT={Password}")]
    [InlineData("Move its value to the arguments", $"REDIS_ARGS=--requirepass={Password}")]
    [InlineData("have different values", $"REDIS_PASSWORD={Password} VALKEY_PASSWORD=other")]
    [InlineData("PROTECTED_MODE=false", "ALLOW_EMPTY_PASSWORD=yes")]
    [InlineData("or TLS stays off", "TLS_KEY_FILE=key.pem")]
    public void What_would_leave_the_store_less_safe_stops_the_start_without_showing_the_password(
        string advice, string variables, params string[] args)
    {
        var error = ReadError(variables, args);

        Assert.Contains(advice, error);
        Assert.DoesNotContain(Password, error);
    }

    [Theory]
    [InlineData("Did you mean --MAXMEMORY_POLICY?", "", "--maxmemory-polcy", "allkeys-lru")]
    [InlineData("Did you mean --WRITE_TIMEOUT_MS?", "", "--WRITE_TIMEOUT=5")]
    [InlineData("not a setting of the node", "", "--READER_PORT=6391")]
    [InlineData("elect their leader", "", "--replicaof", "primary", "6379")]
    [InlineData("BACKUP_S3_PATH_STYLE is 'path', but must be true or false", "BACKUP_S3_PATH_STYLE=path")]
    [InlineData("TRACE_KEYS is 'some', but must be true or false", "TRACE_KEYS=some")]
    [InlineData("must be one string", "NODES:0=a=http://a")]
    [InlineData("ASPNETCORE_URLS", "", "--bind", "127.0.0.1")]
    [InlineData("SHARDS", "", "--cluster-enabled", "yes")]
    [InlineData("16 databases", "", "--databases", "32")]
    [InlineData("ALLOW_FLUSH=false", "REDIS_DISABLE_COMMANDS=FLUSHDB,FLUSHALL")]
    [InlineData("enableServiceLinks: false", "REDIS_PORT=tcp://10.0.0.7:6379")]
    public void What_cannot_be_honored_is_refused_with_what_to_write(
        string advice, string variables, params string[] args) => Assert.Contains(advice, ReadError(variables, args));

    [Theory]
    [InlineData(64 << 20, "", "--maxmemory", "64mb", "--maxmemory-policy", "allkeys-lru")]
    [InlineData(1 << 30, "MAXMEMORY=1Gi MAXMEMORY_POLICY=ALLKEYS_LRU")]
    [InlineData(1 << 30, "MaxMemory=1Gi maxmemory-policy=allkeys-lru")]
    [InlineData(1 << 30, "REDIS_MAXMEMORY='1gb' REDIS_MAXMEMORY_POLICY=allkeys-lru")]
    public void A_limit_and_its_policy_both_hold(long bytes, string variables, params string[] args)
    {
        var group = Read(variables, args).Eviction.Shared;

        Assert.Equal((bytes, "allkeys-lru"), (group.MaxBytes, group.Policy.Name));
    }

    [Fact]
    public void Values_have_their_usual_spellings()
    {
        var options = Read(
            "ALLOW_FLUSH=0 TRACE_KEYS=No CACHE_SIZE_MB=64MB QUOTA_MB=1G WRITE_TIMEOUT_MS=2s ZONE=\"eu-1\" "
            + "FOLLOWER_READS=Linearizable BACKUP_URL=~/kv-backups BACKUP_RETENTION_HOURS=30d ELECTION_TIMEOUT_MS=750",
            "--port", "7000", "--timeout", "5m", "--protected-mode", "no", "--ASPNETCORE_URLS=http://localhost:7001");

        var home = Environment.GetFolderPath(Environment.SpecialFolder.UserProfile);
        Assert.Equal(Path.Combine(home, "kv-backups"), options.Backup!.Target.Location);
        Assert.Equal((false, false, false), (options.AllowFlush, options.TracesKeys, options.IsProtected));
        Assert.Equal((64 << 20, 1_000_000_000), (options.CacheBytes, options.QuotaBytes));
        Assert.Equal((2, 30), (options.WriteTimeout.TotalSeconds, options.Backup.Retention.TotalDays));
        Assert.Equal(("eu-1", true), (options.Zone, options.HasLinearizableFollowerReads));
        Assert.Equal((7000, 7001, 300), (options.RedisPort, options.PeerUrl.Port, options.IdleTimeoutSeconds));
        Assert.Equal(RaftTimeouts.Min, options.Timeouts.Election);
        Assert.True(Read("ALLOW_FLUSH=yes").AllowFlush);
    }

    [Fact]
    public void The_reference_lists_exactly_the_declared_names()
    {
        var reference = File.ReadAllText(Repository.GetPath("docs", "reference", "settings.md"));
        var declared = Settings.All
            .Where(setting => !char.IsDigit(setting.Name[^1]) || setting.Name[^3..] is "DB1" or "_S3")
            .SelectMany(setting => setting.RedisVariables.Append(setting.Name).Append($"--{setting.RedisArgument}"))
            .Where(name => name != "--");
        var listed = reference[..reference.IndexOf("\n## Arguments", StringComparison.Ordinal)].Split('\n')
            .Where(line => line.StartsWith("| `", StringComparison.Ordinal))
            .SelectMany(line => line.Split('|')[1].Split('`').Where((_, index) => index % 2 == 1));

        Assert.All(declared, name => Assert.Contains($"`{name}`", reference));
        Assert.All(listed, name => Assert.True(
            Settings.Find(name) is not null || name is "ASPNETCORE_URLS" or ['O', 'T', 'E', 'L', ..], name));
    }

    [Fact]
    [Trait(Speed.Trait, Speed.Medium)]
    public async Task A_node_started_like_Redis_requires_the_password_and_names_what_has_no_effect()
    {
        await using var cluster = new ProcessCluster(TestContext.Current.TestOutputHelper!)
        {
            Size = 1,
            WriteQuorum = null,
        };
        var node = cluster.Leader;
        node.Arguments = ["redis-server", "--appendonly", "yes", "--requirepass", Password, "--maxmemory", "64mb"];
        node.Settings["TRACE_KEYS"] = "off";
        node.Settings["MAX_MEMORY_POLICY"] = "allkeys-lru";
        await cluster.StartAsync();

        using var client = await node.ConnectRedisAsync();
        var replies = await client.ExecutePipelineAsync("GET k", $"AUTH {Password}", "CONFIG GET maxmemory");

        Assert.StartsWith("-NOAUTH", replies[0]);
        Assert.EndsWith(" 67108864", replies[2]);
        await cluster.Log.WaitForAsync("--appendonly, MAX_MEMORY_POLICY (did you mean MAXMEMORY_POLICY?)");
    }

    [Theory]
    [InlineData("{ \"ALLOW_FLUSH\": false\n\"ZONE\": \"a\" }", "LineNumber: 1")]
    [InlineData("{}", "'redis-server' is not a command", $"redis-server --requirepass {Password}")]
    public async Task A_node_that_cannot_read_its_input_says_why_in_a_line(
        string appSettings, string cause, params string[] args)
    {
        await File.WriteAllTextAsync(Path.Combine(_folder.Path, "appsettings.json"), appSettings, TestRun.Token);
        string[] command = [Path.Combine(AppContext.BaseDirectory, "KvStore.Node.dll"), .. args];
        var dotnet = Environment.GetEnvironmentVariable("DOTNET_HOST_PATH") ?? "dotnet";

        var result = await ChildProcess.RunAsync(dotnet, command, Eventually.Deadline, folder: _folder.Path);

        Assert.Equal(1, result.ExitCode);
        Assert.Contains(cause, Assert.Single(result.Error.Trim().Split('\n')));
        Assert.DoesNotContain(Password, result.Error);
    }

    private static string ReadError(string variables, params string[] args) =>
        Assert.Single(Assert.Throws<SettingsException>(() => Read(variables, args)).Errors);

    private static NodeOptions Read(string variables, params string[] args) => NodeOptions.Read(
        new ConfigurationBuilder()
            .AddInMemoryCollection(variables.Split(' ', StringSplitOptions.RemoveEmptyEntries)
                .Select(variable => variable.Split('=', 2))
                .Select(parts => new KeyValuePair<string, string?>(parts[0], parts[1])))
            .AddCommandLine(SettingArguments.Translate(args, Servers.Node))
            .Build());

    private string WriteFile(string content)
    {
        var path = Path.Combine(_folder.Path, "secret");
        File.WriteAllText(path, content);
        return path;
    }
}
