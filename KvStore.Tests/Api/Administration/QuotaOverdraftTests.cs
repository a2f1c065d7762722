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

    public async Task InitializeAsync()
    {
        await _cluster.InitializeAsync();
        const string Fill = "redis.call('SET', i, 1) redis.call('RPUSH', 'list', i) redis.call('SADD', 'set', i) "
            + "redis.call('XADD', 'stream', i, 'job', i)";
        Assert.Equal("$-1", await _cluster.Leader.ExecuteAsync($"EVAL \"for i = 1, {MaxWrites} do {Fill} end\" 0"));
        Assert.Equal("+OK", await _cluster.Leader.ExecuteAsync("XGROUP CREATE stream group 0"));
    }

    public Task DisposeAsync() => _cluster.DisposeAsync();

    [Theory]
    [InlineData(AllowOom)]
    [InlineData("RENAME NUMBER TEXT")]
    [InlineData("LMOVE list TEXT LEFT LEFT")]
    [InlineData("BLMOVE list TEXT LEFT LEFT 0")]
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

        Assert.Equal(":1", await _cluster.Leader.ExecuteAsync("DEL stream"));
        Assert.Equal("+OK", await _cluster.Leader.ExecuteAsync("FLUSHALL"));
    }

    [Fact]
    public async Task Scripts_with_allow_oom_leave_a_part_of_the_overdraft_to_workers()
    {
        await RepeatUntilRefusedAsync(AllowOom);

        Assert.Equal("$-1", await _cluster.Leader.ExecuteAsync(Expand(Work, number: 0)));
    }

    [Theory]
    [InlineData("list", "LMOVE list NAME LEFT LEFT", "LREM NAME 1 NUMBER")]
    [InlineData("stream", "XREADGROUP GROUP group NAME COUNT 1 STREAMS stream >", "XACKDEL stream group IDS 1 NUMBER")]
    public async Task A_queue_can_be_drained_after_the_overdraft_is_used_up(string key, string take, string finish)
    {
        await RepeatUntilRefusedAsync("MULTI", "SPOP set", "SET TEXT 1", "EXEC");
        using var redis = await _cluster.Leader.ConnectRedisAsync();
        var name = RandomValue.Create(_random, ValueBytes);

        for (var i = 1; i <= MaxWrites; i++)
        {
            foreach (var command in (string[])[take, finish])
            {
                var request = Expand(command, i).Replace("NAME", name, StringComparison.Ordinal);
                Assert.DoesNotMatch("^-", await redis.ExecuteAsync(request));
            }
        }

        Assert.Equal(":0", await redis.ExecuteAsync(key == "list" ? "LLEN list" : "XLEN stream"));
    }

    private string Expand(string command, int number) => command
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
