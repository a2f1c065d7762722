namespace KvStore.Tests.Redis;

/// <summary>
/// Writes that are under way when a key or a hash field expires. Such a write may find it alive or expired, but must
/// agree with every read. A run in which the write comes too late to race with the expiry passes.
/// </summary>
public sealed class ExpiryRaceTests(TwoNodeCluster cluster) : IClassFixture<TwoNodeCluster>
{
    private const int TtlMs = 200;
    private const string SetKey = "SET {key} v PX {ttl}";
    private const string RenewKey = "PEXPIRE {key} 600000";
    private const string SetField = "HSETEX {key} PX {ttl} FIELDS 1 f v";
    private const string SetOneOfTwoFields = "HSET {key} other v;" + SetField;
    private const string RenewField = "HPEXPIRE {key} 600000 FIELDS 1 f";
    private const string HasField = "'hexists', KEYS[1], 'f'";

    private static readonly TimeSpan PastTtl = TimeSpan.FromMilliseconds(2 * TtlMs);

    private readonly string _key = $"{Guid.NewGuid():N}";

    private TestNode Leader => cluster.Nodes.Leader;

    [Theory]
    [InlineData(SetKey, RenewKey, "GET {key}", "$1 v")]
    [InlineData(SetKey, RenewKey, "MGET {key} missing", "*2 $1 v $-1")]
    [InlineData(SetKey, RenewKey, "KEYS {key}*", "*1 $32 {key}")]
    [InlineData(SetKey, "PERSIST {key}", "EXISTS {key}", ":1")]
    [InlineData(SetField, RenewField, "HGET {key} f", "$1 v")]
    [InlineData(SetOneOfTwoFields, RenewField, "HGET {key} f", "$1 v")]
    [InlineData(SetOneOfTwoFields, RenewField, "HLEN {key}", ":2")]
    public async Task What_is_renewed_in_time_never_looks_expired(string set, string renew, string read, string alive)
    {
        using var owner = await Leader.ConnectRedisAsync();
        using var reader = await Leader.ConnectRedisAsync();
        await SetAsync(owner, set, TtlMs);

        // The renewal is logged before the expiry, and becomes visible after it.
        _ = Leader.DelayNextFsync(PastTtl);
        var renewal = owner.ExecuteAsync(Format(renew));
        var replies = new List<string>();
        await Eventually.IsTrueAsync("the renewal to complete", async () =>
        {
            var isComplete = renewal.IsCompleted;
            replies.Add(await reader.ExecuteAsync(Format(read)));
            return isComplete;
        });

        var isRenewed = await renewal is ":1" or "*1 :1";
        Assert.Equal(isRenewed, replies[^1] == Format(alive));
        Assert.DoesNotContain(Format(alive), replies.SkipWhile(reply => reply == Format(alive)));
    }

    [Fact]
    public async Task A_script_does_not_commit_after_computing_past_the_TTL_of_a_field_that_it_saw()
    {
        using var writer = await Leader.ConnectRedisAsync();
        const string Observe = "EVAL \"return {redis.call('hexists', KEYS[1], 'f'), redis.call('exists', KEYS[2])}\" "
            + "2 {key} {key}:result";
        const string Write = "EVAL \"local expiry = redis.call('hpexpiretime', KEYS[1], 'FIELDS', 1, 'f')[1] "
            + "if expiry < 0 then return 0 end "
            + "repeat for i = 1, 1000 do end local t = redis.call('time') "
            + "until t[1] * 1000 + t[2] / 1000 > expiry + 50 "
            + "redis.call('set', KEYS[2], 1) return 1\" 2 {key} {key}:result";

        // In some rounds the sweep deletes the field first, which is an ordinary conflict.
        for (var round = 0; round < 8; round++)
        {
            await writer.ExecuteAsync($"DEL {_key}:result");
            await SetAsync(writer, SetOneOfTwoFields, ttlMs: 100);

            var write = writer.ExecuteAsync(Format(Write));
            var observed = await WaitForReplyAsync(Observe, "*2 :0");

            await AssertResultAgreesAsync(write, hadResultAfterExpiry: observed == "*2 :0 :1");
        }
    }

    [Fact]
    public async Task A_slow_script_does_not_commit_after_being_queued_past_the_TTL_of_a_field_that_it_saw()
    {
        using var writer = await Leader.ConnectRedisAsync();
        await SetAsync(writer, SetOneOfTwoFields, TtlMs);
        var delayBegun = Leader.DelayNextFsync(PastTtl);
        var delayedWrite = Leader.ExecuteAsync("SET unrelated v");
        await delayBegun;

        var write = writer.ExecuteAsync(CreateWriteIfAlive(HasField, iterations: 1_000_000));
        await WaitForReplyAsync("HEXISTS {key} f", ":0");

        await AssertResultAgreesAsync(write, hadResultAfterExpiry: await HasResultAsync());
        await delayedWrite;
    }

    [Theory]
    [InlineData(SetKey, "'exists', KEYS[1]", "EXISTS {key}")]
    [InlineData(SetOneOfTwoFields, HasField, "HEXISTS {key} f")]
    public async Task A_client_that_has_seen_an_expiry_sees_the_writes_that_were_logged_before_it(
        string set, string condition, string exists)
    {
        using var writer = await Leader.ConnectRedisAsync();
        var script = CreateWriteIfAlive(condition, iterations: 0);
        await writer.ExecuteAsync(script); // Warm-up.
        await SetAsync(writer, set, TtlMs);

        _ = Leader.DelayNextFsync(PastTtl);
        var write = writer.ExecuteAsync(script);
        await WaitForReplyAsync(exists, ":0");

        await AssertResultAgreesAsync(write, hadResultAfterExpiry: await HasResultAsync());
    }

    private string Format(string template) => template.Replace("{key}", _key, StringComparison.Ordinal);

    private string CreateWriteIfAlive(string condition, int iterations) =>
        $"EVAL \"if redis.call({condition}) == 0 then return 0 end for i = 1, {iterations} do end "
        + $"redis.call('set', KEYS[2], 1) return 1\" 2 {_key} {_key}:result";

    private async Task SetAsync(RedisClient client, string commands, int ttlMs)
    {
        var formatted = Format(commands).Replace("{ttl}", $"{ttlMs}", StringComparison.Ordinal);
        var replies = await client.ExecutePipelineAsync(formatted.Split(';'));
        Assert.All(replies, reply => Assert.True(reply is "+OK" or ":0" or ":1", reply));
    }

    private Task<string> WaitForReplyAsync(string read, string prefix) => Eventually.WaitForAsync(
        () => Leader.ExecuteAsync(Format(read)),
        reply => reply.StartsWith(prefix, StringComparison.Ordinal),
        reply => reply,
        "the expiry");

    private async Task<bool> HasResultAsync() => await Leader.ExecuteAsync($"EXISTS {_key}:result") == ":1";

    // A script that writes its result has taken effect before the expiry, and so before every read that follows it.
    private async Task AssertResultAgreesAsync(Task<string> write, bool hadResultAfterExpiry)
    {
        Assert.Equal(hadResultAfterExpiry ? ":1" : ":0", await write);
        Assert.Equal(hadResultAfterExpiry, await HasResultAsync());
    }
}
