namespace KvStore.Tests.Api;

/// <summary>The writes that a full store still accepts cannot grow it without bound, and can empty it.</summary>
[Trait(Speed.Trait, Speed.Medium)]
public sealed class QuotaOverdraftTests : IAsyncLifetime
{
    private const int ValueBytes = 60_000;
    private const int MaxWrites = 100; // Three times the quota.
    private const string AllowOom = "EVAL \"#!lua flags=allow-oom\nreturn redis.call('SET', ARGV[1], 1)\" 0 TEXT";
    private const string Work = "EVAL \"redis.call('RPOPLPUSH', 'list', 'list') redis.call('SET', ARGV[1], 1)\" 0 TEXT";

    private readonly TestCluster _cluster =
        new() { Size = 1, Settings = { ["QUOTA_MB"] = "2", ["ALLOW_FLUSH"] = "true" } };

    private readonly Random _random = new(1);

    public async ValueTask InitializeAsync()
    {
        await _cluster.InitializeAsync();
        const string Fill = "redis.call('SET', i, 1) redis.call('RPUSH', 'list', i) redis.call('SADD', 'set', i) "
            + "redis.call('XADD', 'stream', i, 'job', i)";
        Assert.Equal("$-1", await _cluster.Leader.ExecuteAsync($"EVAL \"for i = 1, {MaxWrites} do {Fill} end\" 0"));
        Assert.Equal("+OK", await _cluster.Leader.ExecuteAsync("XGROUP CREATE stream group 0"));
    }

    public ValueTask DisposeAsync() => _cluster.DisposeAsync();

    [Theory]
    [InlineData(AllowOom)]
    [InlineData("RENAME NUMBER TEXT")]
    [InlineData("LMOVE list TEXT LEFT LEFT")]
    [InlineData("BLMOVE list TEXT LEFT LEFT 0")]
    [InlineData("LMOVEM list TEXT LEFT LEFT COUNT 1 BULK")]
    [InlineData("SMOVE set TEXT NUMBER")]
    [InlineData("XREADGROUP GROUP group TEXT NOACK STREAMS stream >")]
    [InlineData("XCLAIM stream group TEXT 0 NUMBER FORCE JUSTID")]
    [InlineData("XAUTOCLAIM stream group TEXT 0 0")]
    [InlineData(
        "MULTI", "DEL NUMBER", "FUNCTION LOAD \"#!lua name=aNUMBER\nredis.register_function(NUMBER, next) --TEXT\"",
        "EXEC")]
    public async Task A_write_that_grows_a_full_store_is_refused_in_the_end(params string[] commands)
    {
        await RepeatUntilRefusedAsync(commands);

        Assert.Equal("+OK", await _cluster.Leader.ExecuteAsync("ACL SETUSER operator on >secret +@all"));
        Assert.Equal(":1", await _cluster.Leader.ExecuteAsync("DEL stream"));
        Assert.Equal("+OK", await _cluster.Leader.ExecuteAsync("FLUSHALL"));
    }

    [Fact]
    public async Task Scripts_with_allow_oom_leave_a_part_of_the_overdraft_to_workers()
    {
        await RepeatUntilRefusedAsync(AllowOom);

        using var redis = await _cluster.Leader.ConnectRedisAsync();
        await RetryAsync(redis, Expand(Work, number: 0));
    }

    [Theory]
    [InlineData("RENAME NUMBER ZEROS", "RENAME ZEROS TEXT")]
    [InlineData(
        "XCLAIM stream group ZEROS 0 NUMBER FORCE JUSTID",
        "XCLAIM stream group TEXT 0 NUMBER JUSTID",
        "XGROUP DELCONSUMER stream group ZEROS")]
    public async Task Trading_compressible_names_for_others_is_refused_in_the_end(string setup, params string[] trade)
    {
        using var redis = await _cluster.Leader.ConnectRedisAsync();
        for (var i = 1; i <= MaxWrites; i++)
        {
            await RetryAsync(redis, Expand(setup, i));
        }

        await RepeatUntilRefusedAsync(["MULTI", .. trade, "EXEC"]);
    }

    [Fact]
    public async Task Renaming_keys_back_and_forth_makes_no_room()
    {
        const string Loop = "for i = 1, 400 do local short, long = 'k' .. i, ('k'):rep(200) .. i";
        await _cluster.Leader.ExecuteAsync($"EVAL \"{Loop} redis.call('SET', short, 1) end\" 0");

        await RepeatUntilRefusedAsync(
            $"EVAL \"{Loop} redis.call('RENAME', short, long) end\" 0",
            $"EVAL \"{Loop} redis.pcall('RENAME', long, short) end redis.call('RPUSH', 'list', ARGV[1])\" 0 TEXT");
    }

    [Theory]
    [InlineData("list", "LMOVE list worker LEFT LEFT", "LREM worker 1 NUMBER")]
    [InlineData("stream", "XREADGROUP GROUP group me COUNT 1 STREAMS stream >", "XACKDEL stream group IDS 1 NUMBER")]
    public async Task A_queue_can_be_drained_when_all_other_writes_are_refused(string key, string take, string finish)
    {
        using var redis = await _cluster.Leader.ConnectRedisAsync();
        const int KeyCount = 20_000;
        await RetryAsync(redis, $"EVAL \"for i = 1, {KeyCount} do redis.call('SET', i, 1) end\" 0");
        await RepeatUntilRefusedAsync("MULTI", "SPOP set", "SET fillerNUMBER TEXT", "EXEC");
        foreach (var numbers in Enumerable.Range(1, KeyCount).Chunk(1_000))
        {
            await redis.ExecutePipelineAsync([.. numbers.Select(number => $"EXPIRE {number} 1000")]);
        }

        for (var i = 1; i <= MaxWrites; i++)
        {
            await RetryAsync(redis, take);
            Assert.DoesNotMatch("^-", await redis.ExecuteAsync(Expand(finish, i)));
        }

        Assert.Equal(":0", await redis.ExecuteAsync(key == "list" ? "LLEN list" : "XLEN stream"));
    }

    [Fact]
    public async Task A_group_read_without_a_count_delivers_what_there_is_room_for()
    {
        using var redis = await _cluster.Leader.ConnectRedisAsync();
        await RepeatUntilRefusedAsync("SET fillerNUMBER TEXT");
        var read = $"XREADGROUP GROUP group {RandomValue.Create(_random, 10_000)} STREAMS stream >";
        var finish = $"XACK stream group {string.Join(' ', Enumerable.Range(1, MaxWrites))}";
        var finishedCount = 0;

        while (finishedCount < MaxWrites / 10)
        {
            await RetryAsync(redis, read);
            var count = int.Parse((await redis.ExecuteAsync(finish))[1..], CultureInfo.InvariantCulture);
            Assert.InRange(count, 1, MaxWrites);
            finishedCount += count;
        }
    }

    // A refusal is temporary while the store has yet to compress or compact what was written.
    private static Task RetryAsync(RedisClient redis, string request) =>
        Eventually.IsTrueAsync("room for a write", async () => !(await redis.ExecuteAsync(request)).StartsWith('-'));

    private string Expand(string command, int number) => command
        .Replace("ZEROS", $"{number}".PadLeft(ValueBytes, '0'), StringComparison.Ordinal)
        .Replace("NUMBER", $"{number}", StringComparison.Ordinal)
        .Replace("TEXT", RandomValue.Create(_random, ValueBytes), StringComparison.Ordinal);

    private async Task RepeatUntilRefusedAsync(params string[] commands)
    {
        using var redis = await _cluster.Leader.ConnectRedisAsync();
        var reply = "";
        for (var i = 1; i <= MaxWrites && !reply.StartsWith('-'); i++)
        {
            reply = (await redis.ExecutePipelineAsync([.. commands.Select(command => Expand(command, i))]))[^1];
        }

        Assert.StartsWith("-OOM command not allowed", reply, StringComparison.Ordinal);
    }
}
