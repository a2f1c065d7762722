using KvStore.Cli.Import;
using KvStore.Rdb;

namespace KvStore.Tests.Cli;

/// <summary>
/// <c>kvstore import</c> from RDB files and from another cluster. KvStore.SystemTests covers real Redis servers.
/// </summary>
[Collection(FlushableCluster.Name)]
public sealed class ImportCommandTests(FlushableCluster cluster) : IAsyncLifetime
{
    // RDB opcodes, and the value types of a string and a set.
    private const byte SelectDatabase = 0xFE;
    private const byte EndOfFile = 0xFF;
    private const byte StringType = 0;
    private const byte SetType = 2;

    private static readonly byte[] CityKey = [StringType, 4, .. "city"u8, 6, .. "Soroca"u8];

    private readonly TemporaryFolder _folder = new();

    // A follower, so that the tool has to discover the leader.
    private string Target => $"127.0.0.1:{cluster.GetRedisPort("follower2")}";

    private RedisEndpoint Leader => new(new Uri($"redis://127.0.0.1:{cluster.GetRedisPort("leader")}"), null);

    public async ValueTask InitializeAsync() => Assert.Equal("+OK", await ExecuteOnTargetAsync("FLUSHALL"));

    public ValueTask DisposeAsync()
    {
        _folder.Dispose();
        return ValueTask.CompletedTask;
    }

    [Fact]
    public async Task An_RDB_file_replaces_keys_of_the_same_name()
    {
        await ExecuteOnTargetAsync("SET city Orhei");

        var result = (await KvStoreCli.RunAsync("import", WriteRdbFile(CityKey), "--to", Target)).AssertSuccess();

        Assert.Equal("The target has all of the source's data. Keys verified: 1.", result.Output.TrimEnd());
        Assert.Contains("1 keys copied", result.Error, StringComparison.Ordinal);
        Assert.Equal("$6 Soroca", await ExecuteOnTargetAsync("GET city"));
    }

    [Fact]
    [Trait(Speed.Trait, Speed.Medium)]
    public async Task Data_that_the_cluster_cannot_store_is_listed_and_the_rest_is_imported()
    {
        // 0x80 introduces a 32-bit big-endian length, here 65 MiB.
        byte[] oversizedKey = [StringType, 3, .. "big"u8, 0x80, 4, 0x10, 0, 0, .. new byte[65 << 20]];
        var file = WriteRdbFile([.. CityKey, .. oversizedKey, SelectDatabase, 16, .. CityKey]);

        var text = (await KvStoreCli.RunAsync("import", file, "--to", Target)).AssertExitCode(3).Output;
        var report = (await KvStoreCli.RunAsync("import", file, "--to", Target, "--json")).AssertExitCode(3).Json;

        Assert.Matches(@"^The target is missing:\s+database 16: 1 key: .*\s+'big': .*67108864", text);
        Assert.False(report.GetProperty("complete").GetBoolean());
        Assert.Equal(2, report.GetInt64("keys_verified"));
        Assert.Equal("big", report.GetProperty("missing")[1].GetString("key"));
        Assert.Equal("$6 Soroca", await ExecuteOnTargetAsync("GET city"));
    }

    [Fact]
    public async Task Every_database_keeps_its_number_and_keys_can_be_any_bytes()
    {
        byte[] binaryKeys = [StringType, 0, 1, .. "e"u8, StringType, 2, 0, 0x8B, 1, .. "b"u8];
        var file = WriteRdbFile([.. CityKey, SelectDatabase, 15, .. binaryKeys]);

        (await KvStoreCli.RunAsync("import", file, "--to", Target)).AssertSuccess();

        Assert.Equal(":1", await ExecuteOnTargetAsync("DBSIZE"));
        Assert.Equal("$1 e", await ExecuteOnTargetAsync("GET \"\"", database: 15));
        Assert.Equal("$1 b", await ExecuteOnTargetAsync("EVAL \"return redis.call('GET', '\\0\\139')\" 0", 15));
    }

    [Theory]
    [InlineData("20", "/5", 5, "$2 20", 0)]
    [InlineData("1", "", 1, "$1 1", 0)]
    [InlineData(null, "/5", 5, "$1 0", 3)] // Nobody chose to leave out the other databases.
    public async Task Naming_a_database_copies_only_one(string? from, string to, int database, string value, int exit)
    {
        var file = WriteRdbFile([.. InDatabase(0), .. InDatabase(1), .. InDatabase(20)]);
        string[] option = from is null ? [] : ["--database", from];

        var result = (await KvStoreCli.RunAsync(["import", file, "--to", Target + to, .. option])).AssertExitCode(exit);

        Assert.Equal(2, result.Output.Split(": 1 key: ").Length - 1);
        Assert.Equal(value, await ExecuteOnTargetAsync("GET k", database));
        Assert.Equal(2, (await ExecuteOnTargetAsync("INFO keyspace")).Split(":keys=").Length);

        static byte[] InDatabase(byte number) =>
            [SelectDatabase, number, StringType, 1, .. "k"u8, 0xC0, number]; // 0xC0 introduces an 8-bit integer.
    }

    [Fact]
    public async Task A_database_that_is_malformed_or_not_in_the_target_is_an_error()
    {
        var file = WriteRdbFile(CityKey);

        (await KvStoreCli.RunAsync("import", file, "--to", $"{Target}/16")).AssertError(1, "has no database 16");
        (await KvStoreCli.RunAsync("import", file, "--to", $"{Target}/one")).AssertExitCode(2);
        (await KvStoreCli.RunAsync("import", $"{Target}/1", "--database", "2", "--to", Target)).AssertExitCode(2);
    }

    [Fact]
    public async Task An_empty_collection_is_named_and_skipped()
    {
        var file = WriteRdbFile([.. CityKey, SetType, 1, .. "e"u8, 0, StringType, 1, .. "k"u8, 1, .. "v"u8]);

        var result = (await KvStoreCli.RunAsync("import", file, "--to", Target)).AssertSuccess();

        Assert.Matches(@"^Skipped:\s+'e': the collection is empty\s+.* Keys verified: 2\.", result.Output);
        Assert.Equal(":2", await ExecuteOnTargetAsync("DBSIZE"));
    }

    [Fact]
    public async Task A_key_that_cannot_be_imported_is_named_safely_and_does_not_stop_the_others()
    {
        byte[] duplicateMembers = [SetType, 4, 0x1B, 0x8B, .. "é"u8, 2, 1, .. "x"u8, 1, .. "x"u8];
        byte[] longName = [StringType, 0x80, 0, 1, 0, 1, .. Enumerable.Repeat((byte)'k', 65_537), 1, .. "v"u8];
        var file = WriteRdbFile([SelectDatabase, 2, .. duplicateMembers, .. longName, .. CityKey]);

        var text = (await KvStoreCli.RunAsync("import", file, "--to", Target)).AssertExitCode(3).Output;
        var report = (await KvStoreCli.RunAsync("import", file, "--to", Target, "--json")).AssertExitCode(3).Json;

        Assert.Contains(@"'\x1b\x8bé' in database 2: a member or field occurs twice", text, StringComparison.Ordinal);
        Assert.Contains("k...' (65537 bytes) in database 2: ERR", text, StringComparison.Ordinal);
        Assert.Equal("G4vDqQ==", report.GetProperty("missing")[0].GetString("key_base64"));
        Assert.Equal(2, report.GetProperty("missing")[0].GetInt64("database"));
        Assert.Equal("$6 Soroca", await ExecuteOnTargetAsync("GET city", database: 2));
    }

    [Fact]
    public async Task Missing_keys_are_listed_by_database_and_name()
    {
        var file = WriteRdbFile([SelectDatabase, 1, .. Invalid('a'), SelectDatabase, 0, .. "cdb".SelectMany(Invalid)]);

        var report = (await KvStoreCli.RunAsync("import", file, "--to", Target, "--json")).AssertExitCode(3).Json;

        var names = report.GetProperty("missing").EnumerateArray().Select(item => item.GetString("key"));
        Assert.Equal(["b", "c", "d", "a"], names);

        // A set that has a member twice.
        static byte[] Invalid(char name) => [SetType, 1, (byte)name, 2, 1, .. "x"u8, 1, .. "x"u8];
    }

    [Fact]
    [Trait(Needs.Trait, Needs.Certificates)]
    public async Task Another_cluster_is_imported_with_a_password_over_TLS()
    {
        using var authority = new TestCertificateAuthority("test authority");
        var settings = new Dictionary<string, string>(authority.IssueNodeSettings("127.0.0.1"))
        {
            ["REDIS_PASSWORD"] = "p@ss",
        };
        await using var other =
            await TestCluster.StartAsync(new TestCluster { Size = 1, Scheme = "https", Settings = settings });
        other.Client.DefaultRequestHeaders.Authorization = new("Bearer", "p@ss");
        (await other.Client.PutKeyAsync("city", "Soroca")).AssertOk();
        await ExecuteOnTargetAsync("SET extra 1");
        var address = $"127.0.0.1:{other.GetRedisPort("leader")}";
        var environment = new Dictionary<string, string?> { ["TLS_CA_CERT_FILE"] = authority.CaCertificateFile };

        string[] command = ["import", $"rediss://:p%40ss@{address}", "--to", Target, "--once", "--json"];
        var report = (await KvStoreCli.RunAsync(command, environment, TestRun.Token)).AssertSuccess().Json;

        Assert.Equal(1, report.GetInt64("keys_copied"));
        Assert.Equal("extra", Assert.Single(report.GetProperty("extra_keys").EnumerateArray()).GetString("key"));
        Assert.Equal("$6 Soroca", await ExecuteOnTargetAsync("GET city"));

        (await KvStoreCli.RunAsync(command)).AssertError(1, "TLS_CA_CERT_FILE");
        (await KvStoreCli.RunAsync(["import", Target, "--to", $"rediss://{address}"], environment, TestRun.Token))
            .AssertError(1, $"requires a password. Pass it as rediss://:PASSWORD@{address}, percent-encoded");
        var rejected = await KvStoreCli.RunAsync(
            ["import", Target, "--to", $"rediss://:guess@{address}"], environment, TestRun.Token);
        rejected.AssertError(1, "WRONGPASS");
        Assert.DoesNotContain("guess", rejected.Error, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Streamed_writes_wait_while_the_target_refuses_to_select_their_database()
    {
        // The ACL stands in for a new leader whose release has only database 0.
        await ExecuteOnTargetAsync("ACL SETUSER importer reset on >pw ~* +@all");
        var address = new Uri($"redis://importer:pw@127.0.0.1:{cluster.GetRedisPort("leader")}");
        var target = new ImportTarget(new RedisEndpoint(address, Certificates: null));
        var databases = new DatabaseMap(namedSource: null, namedTarget: null, target, CancellationToken.None);
        using var forwarder = new WriteForwarder(target, databases, streamDatabase: 1, CancellationToken.None);
        forwarder.Add(RespClient.Command("SET k v"));
        await ExecuteOnTargetAsync("ACL SETUSER importer -select");

        var sending = Task.Run(forwarder.SendBatch, TestRun.Token);
        await Eventually.IsTrueAsync(
            "SELECT to be refused",
            async () => (await ExecuteOnTargetAsync("ACL LOG")).Contains("importer", StringComparison.Ordinal));
        await ExecuteOnTargetAsync("ACL SETUSER importer +select");
        await sending;

        await ExecuteOnTargetAsync("ACL DELUSER importer");
        Assert.Equal(":0", await ExecuteOnTargetAsync("EXISTS k"));
        Assert.Equal(":1", await ExecuteOnTargetAsync("EXISTS k", database: 1));
    }

    [Theory]
    [InlineData("INCR n", 0, "$1 2")]
    [InlineData("SWAPDB 0 1", 1, "$1 1")]
    public async Task A_streamed_write_whose_reply_is_lost_takes_effect_once(string write, int database, string value)
    {
        await ExecuteOnTargetAsync("SET n 1");
        var executionCount = 0;
        await using var relay = new InterceptingTarget(Leader, (_, _) => { })
        {
            LosesReply = (command, reply) => command[0] is "INCR" or "SWAPDB" or "EXEC"
                && reply.ToText() != "QUEUED"
                && Interlocked.Increment(ref executionCount) == 1,
        };

        await ForwardAsync(relay.Endpoint, write);

        Assert.Equal(1, executionCount);
        Assert.Equal(value, await ExecuteOnTargetAsync("GET n", database));
        Assert.Equal(":1", await ExecuteOnTargetAsync("DBSIZE", database));
        Assert.Equal(":0", await ExecuteOnTargetAsync("DBSIZE", 1 - database));
    }

    [Fact]
    public async Task A_user_that_may_not_use_the_marker_still_streams_across_a_lost_connection()
    {
        await ExecuteOnTargetAsync("ACL SETUSER narrow on nopass ~n +@all");
        var replyCount = 0;
        await using var relay = new InterceptingTarget(Leader, (_, server) => server.Execute("AUTH", "narrow", "x"))
        {
            LosesReply = (command, _) => command[0] == "SET" && Interlocked.Increment(ref replyCount) == 1,
        };

        await ForwardAsync(relay.Endpoint, "SET n 1");
        await ExecuteOnTargetAsync("ACL DELUSER narrow");

        Assert.Equal("$1 1", await ExecuteOnTargetAsync("GET n"));
    }

    [Fact]
    public async Task A_streamed_write_that_is_rejected_does_not_affect_the_rest_of_its_batch()
    {
        await ForwardAsync(Leader, "INCR n", "NOSUCHCOMMAND n", "LPUSH n x", "INCR n");

        Assert.Equal("$1 2", await ExecuteOnTargetAsync("GET n"));
    }

    [Theory]
    [InlineData("FLUSHALL", ":0")]
    [InlineData("FLUSHDB", ":0")]
    [InlineData("FT.CREATE old SCHEMA t TAG", ":1")]
    [InlineData("FT.DROPINDEX own", ":1")]
    public async Task A_streamed_write_leaves_the_search_indexes_of_the_target(string write, string keyCount)
    {
        await ExecuteOnTargetAsync("FT.CREATE own SCHEMA t TAG");
        await ExecuteOnTargetAsync("HSET k t x");

        await ForwardAsync(Leader, write);

        Assert.Equal("*1 $3 own", await ExecuteOnTargetAsync("FT._LIST"));
        Assert.Equal(keyCount, await ExecuteOnTargetAsync("DBSIZE"));
    }

    [Fact]
    public async Task In_a_streamed_swap_an_index_of_the_target_follows_its_keys()
    {
        await ExecuteOnTargetAsync("FT.CREATE own SCHEMA t TAG");
        await ExecuteOnTargetAsync("HSET k t x");

        await ForwardAsync(Leader, "SWAPDB 0 1");

        Assert.Equal("*2 :1 $1 k", await ExecuteOnTargetAsync("FT.SEARCH own * NOCONTENT", database: 1));
    }

    [Fact]
    public async Task A_batch_of_streamed_writes_that_fails_as_a_whole_is_split()
    {
        var queuedCount = 0;
        await using var relay = new InterceptingTarget(Leader, AbortLargeTransaction);

        await ForwardAsync(relay.Endpoint, "RPUSH l a", "RPUSH l b", "RPUSH l c");

        Assert.Equal("*3 $1 a $1 b $1 c", await ExecuteOnTargetAsync("LRANGE l 0 -1"));

        void AbortLargeTransaction(string[] command, RespClient upstream)
        {
            queuedCount = command[0] == "MULTI" ? 0 : queuedCount + (command[0] == "RPUSH" ? 1 : 0);
            if (command[0] == "EXEC" && queuedCount > 1)
            {
                upstream.Execute("NOSUCHCOMMAND");
            }
        }
    }

    [Theory]
    [InlineData("PTTL")]
    [InlineData("PEXPIRETIME")]
    public async Task A_key_that_vanishes_after_its_DUMP_is_not_read_as_permanent(string nextCommand)
    {
        await ExecuteOnTargetAsync("SET k v EX 1000");
        await using var source = new InterceptingTarget(Leader, DeleteKey);
        using var client = source.ConnectToLeader();

        Assert.Null(Assert.Single(await Task.Run(() => KeyReader.Read(client, ["k"u8.ToArray()]))));

        void DeleteKey(string[] command, RespClient upstream)
        {
            if (command[0] == nextCommand)
            {
                upstream.ExecuteOrThrow("DEL", "k");
            }
        }
    }

    [Fact]
    public async Task A_source_that_denies_PTTL_is_an_error()
    {
        await ExecuteOnTargetAsync("SET k v");
        await ExecuteOnTargetAsync("ACL SETUSER nottl reset on >pw ~* +@all -pttl");

        var result = await KvStoreCli.RunAsync("import", $"nottl:pw@{Leader}/0", "--to", $"{Target}/1", "--once");

        await ExecuteOnTargetAsync("ACL DELUSER nottl");
        result.AssertError(1, "needs permission");
    }

    [Fact]
    public async Task The_expiry_of_a_key_that_the_target_cannot_DUMP_is_compared()
    {
        // The ACL stands in for a value that is too large.
        await ExecuteOnTargetAsync("ACL SETUSER nodump reset on >pw ~* +@all -dump");
        await ExecuteOnTargetAsync("MSET a v b v");
        await ExecuteOnTargetAsync("EXPIRE b 1000");
        var target = new ImportTarget(new RedisEndpoint(new Uri($"redis://nodump:pw@{Leader}"), Certificates: null));
        using var connection = new TargetConnection(target, CancellationToken.None);
        var payload = RdbPayload.Wrap(RdbType.String, [1, .. "v"u8], version: 9);
        RdbKey[] keys =
            [RdbKey.FromPayload("a"u8.ToArray(), payload, 0), RdbKey.FromPayload("b"u8.ToArray(), payload, 0)];

        var different = await Task.Run(() => KeyComparison.FindDifferent(connection, keys));

        await ExecuteOnTargetAsync("ACL DELUSER nodump");
        Assert.Same(keys[1], Assert.Single(different));
    }

    [Theory]
    [InlineData("aof-preamble")]
    [InlineData("aof-base")]
    public async Task An_AOF_is_refused_before_anything_is_written(string field)
    {
        var name = Encoding.ASCII.GetBytes(field);
        var file = WriteRdbFile([RdbOpcode.Aux, (byte)name.Length, .. name, 0xC0, 1, .. CityKey]);

        (await KvStoreCli.RunAsync("import", file, "--to", Target)).AssertError(1, "Load it into Redis");

        Assert.Equal(":0", await ExecuteOnTargetAsync("DBSIZE"));
    }

    [Fact]
    public async Task The_module_whose_data_outside_keys_is_left_out_is_named()
    {
        byte[] typeId = [0x81, 0, 0, 0, 0, 0, 0, 4, 0];
        var file = WriteRdbFile([RdbOpcode.ModuleAux, .. typeId, 2, 2, 0, .. CityKey]);

        var result = await KvStoreCli.RunAsync("import", file, "--to", Target);

        Assert.Contains("module type AAAAAAAAB keeps", result.Output + result.Error);
    }

    [Fact]
    public async Task A_wrong_address_fails_without_retries()
    {
        var closed = $"127.0.0.1:{FreePort.Next()}";
        var httpPort = cluster.Nodes.Leader.Address.Authority;

        (await KvStoreCli.RunAsync("import", closed, "--to", Target)).AssertError(1, $"Cannot connect to {closed}");
        (await KvStoreCli.RunAsync("import", Target, "--to", closed))
            .AssertError(1, $"Error: Cannot connect to {closed}");
        (await KvStoreCli.RunAsync("import", Target, "--to", httpPort)).AssertError(1, "Check the port");
    }

    [Theory]
    [InlineData("This is a text file.", "RDB file")]
    [InlineData("REDIS is a server.", "RDB file")]
    [InlineData("REDIS0011\0\u0004ci", "ended unexpectedly. The source must be intact")]
    [InlineData("REDIS0011c\u0004city", "Cannot read the key 'city', or any key after it: Unknown RDB type 99")]
    public async Task An_invalid_or_truncated_file_is_an_error(string content, string error)
    {
        var file = Path.Combine(_folder.Path, "dump.rdb");
        await File.WriteAllTextAsync(file, content, TestRun.Token);

        (await KvStoreCli.RunAsync("import", file, "--to", Target)).AssertError(1, error);
    }

    [Fact]
    public async Task Ctrl_C_aborts_the_import_of_a_file()
    {
        using var hung = new SilentServer();
        using var interrupt = new CancellationTokenSource();
        var import = KvStoreCli.RunAsync(["import", WriteRdbFile(CityKey), "--to", hung.Address], [], interrupt.Token);
        await hung.WaitForConnectionAsync();

        await interrupt.CancelAsync();

        (await import).AssertError(130, "Interrupted");
    }

    private static async Task ForwardAsync(RedisEndpoint endpoint, params string[] writes)
    {
        var target = new ImportTarget(endpoint);
        var databases = new DatabaseMap(namedSource: null, namedTarget: null, target, CancellationToken.None);
        using var forwarder = new WriteForwarder(target, databases, streamDatabase: 0, CancellationToken.None);
        await Task.Run(() =>
        {
            Array.ForEach(writes, write => forwarder.Add(RespClient.Command(write)));
            forwarder.SendBatch();
        });
    }

    private string WriteRdbFile(byte[] body)
    {
        var path = Path.Combine(_folder.Path, "dump.rdb");
        var disabledChecksum = new byte[sizeof(long)];
        File.WriteAllBytes(path, [.. "REDIS0011"u8, SelectDatabase, 0, .. body, EndOfFile, .. disabledChecksum]);
        return path;
    }

    private async Task<string> ExecuteOnTargetAsync(string command, int database = 0)
    {
        using var client = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        await client.ExecuteAsync($"SELECT {database}");
        return await client.ExecuteAsync(command);
    }
}
