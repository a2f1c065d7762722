namespace KvStore.Tests.Redis;

/// <summary>
/// Reads of more data than the cache holds, while a client keeps changing that data. Each change atomically renames a
/// marker from one end of the data to the other, so a read that sees one point in time finds exactly one marker.
/// </summary>
[Trait(Speed.Trait, Speed.Slow)]
public sealed class LongReadTests(LongReadTests.Data data) : IClassFixture<LongReadTests.Data>
{
    private const int KeyCount = 9_000; // They fit into one page of the HTTP API.
    private const int ElementCount = 20_000;
    private const int ReadCount = 6;
    private const string FirstMarker = "a!";
    private const string LastMarker = "z!";

    private const string RenameKey = "RENAME";
    private const string RenameField =
        "EVAL \"redis.call('hdel', KEYS[1], ARGV[1]) return redis.call('hset', KEYS[1], ARGV[2], 'v')\" 1 hash";

    private const string RenameMember = "EVAL \"for _, key in ipairs(KEYS) do "
        + "redis.call('srem', key, ARGV[1]) redis.call('sadd', key, ARGV[2]) end return 1\" 2 left right";

    public enum Form
    {
        Alone,
        BehindWrite,
        InMulti,
        InScript,
    }

    public static TheoryData<string, Form> NodesAndForms()
    {
        var cases = new TheoryData<string, Form>();
        foreach (var form in Enum.GetValues<Form>())
        {
            cases.Add("leader", form);
            cases.Add("follower1", form);
        }

        return cases;
    }

    [Theory]
    [MemberData(nameof(NodesAndForms))]
    public Task KEYS_finds_a_key_that_is_being_renamed_once(string node, Form form) =>
        ReadBesideWriterAsync(RenameKey, async () =>
        {
            var reply = await ExecuteAsync(node, form, "KEYS ?!");

            Assert.True(reply is $"*1 $2 {FirstMarker}" or $"*1 $2 {LastMarker}", reply);
        });

    [Theory]
    [MemberData(nameof(NodesAndForms))]
    public Task HKEYS_returns_the_fields_of_a_hash_that_keeps_changing(string node, Form form) =>
        ReadBesideWriterAsync(RenameField, async () =>
        {
            var reply = await ExecuteAsync(node, form, "HKEYS hash");

            Assert.StartsWith($"*{ElementCount + 1} ", reply, StringComparison.Ordinal);
            Assert.Single(reply.Split(' '), IsMarker);
        });

    [Theory]
    [MemberData(nameof(NodesAndForms))]
    public Task SINTERCARD_counts_the_members_of_sets_that_keep_changing(string node, Form form) =>
        ReadBesideWriterAsync(RenameMember, async () =>
        {
            var reply = await ExecuteAsync(node, form, "SINTERCARD 2 left right");

            Assert.Equal($":{ElementCount + 1}", reply);
        });

    [Theory]
    [InlineData("leader", "/keys/hash")]
    [InlineData("leader", "/keys/hash?latest=true")]
    [InlineData("follower1", "/keys/hash")]
    public Task HTTP_returns_a_hash_that_keeps_changing(string node, string path) =>
        ReadBesideWriterAsync(RenameField, async () =>
        {
            var response = await data.Nodes[node].Client.FetchAsync(path);

            var fields = response.AssertOk().GetProperty("value").GetPropertyNames();
            Assert.Equal(ElementCount + 1, fields.Length);
            Assert.Single(fields, IsMarker);
        });

    [Theory]
    [InlineData("leader")]
    [InlineData("follower1")]
    public Task HTTP_lists_a_key_that_is_being_renamed_once_in_a_page(string node) =>
        ReadBesideWriterAsync(RenameKey, async () =>
        {
            // A page takes little time to read, so fewer reads meet a write.
            for (var i = 0; i < 5; i++)
            {
                var response = await data.Nodes[node].Client.FetchAsync("/keys?limit=10000");

                Assert.Single(response.AssertOk().GetStrings("keys").Where(IsMarker).ToList());
            }
        });

    private static bool IsMarker(string name) => name is FirstMarker or LastMarker;

    // Returns the read's own reply, whatever surrounds the read.
    private async Task<string> ExecuteAsync(string node, Form form, string read)
    {
        string[] commands = form switch
        {
            Form.Alone => [read],
            Form.BehindWrite => ["SET unrelated v", read], // A follower refuses the write, and still serves the read.
            Form.InMulti => ["MULTI", read, "EXEC"],
            _ => [$"EVAL_RO \"return redis.call(unpack(ARGV))\" 0 {read}"],
        };
        using var client = await data.Nodes[node].ConnectRedisAsync();
        var reply = (await client.ExecutePipelineAsync(commands))[^1];
        return form == Form.InMulti && reply.StartsWith("*1 ", StringComparison.Ordinal) ? reply[3..] : reply;
    }

    private async Task ReadBesideWriterAsync(string rename, Func<Task> read)
    {
        using var writer = await data.Nodes.Leader.ConnectRedisAsync();
        await RenameAndRestoreAsync();
        var reading = ReadRepeatedlyAsync();
        while (!reading.IsCompleted)
        {
            await RenameAndRestoreAsync();
        }

        await reading;

        async Task RenameAndRestoreAsync()
        {
            Assert.Matches(@"^(\+OK|:1)$", await writer.ExecuteAsync($"{rename} {FirstMarker} {LastMarker}"));
            Assert.Matches(@"^(\+OK|:1)$", await writer.ExecuteAsync($"{rename} {LastMarker} {FirstMarker}"));
        }

        async Task ReadRepeatedlyAsync()
        {
            for (var i = 0; i < ReadCount; i++)
            {
                await read();
            }
        }
    }

    /// <summary>Two nodes with a tiny cache, which apply each write at once, and their data.</summary>
    public sealed class Data : IAsyncLifetime
    {
        public TestCluster Nodes { get; } = new()
        {
            Size = 2,
            ChangeOptions = options => options with { CacheBytes = 1 << 20, MaxApplyEntries = 1 },
        };

        public async ValueTask InitializeAsync()
        {
            await Nodes.InitializeAsync();
            var padding = new string('x', 200);
            await FillAsync("MSET", $"{FirstMarker} v", KeyCount, name => $"{name}{padding} v");
            await FillAsync("HSET hash", $"{FirstMarker} v", ElementCount, name => $"{name} {padding[..60]}");
            await FillAsync("SADD left", FirstMarker, ElementCount, name => name);
            await FillAsync("SADD right", FirstMarker, ElementCount, name => name);
            await Nodes.WaitForConvergenceAsync();
        }

        public ValueTask DisposeAsync() => Nodes.DisposeAsync();

        // The names sort between the two markers.
        private async Task FillAsync(string command, string marker, int count, Func<string, string> format)
        {
            using var client = await Nodes.Leader.ConnectRedisAsync();
            var items = Enumerable.Range(0, count).Select(i => format($"m{i}")).Prepend(marker);
            foreach (var chunk in items.Chunk(5_000))
            {
                Assert.Matches("^[+:]", await client.ExecuteAsync($"{command} {string.Join(' ', chunk)}"));
            }
        }
    }
}
