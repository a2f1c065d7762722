using KvStore.Storage;

namespace KvStore.Tests.Redis;

/// <summary>Tests which commands the quota applies to.</summary>
public sealed class DataGrowthTests : IDisposable
{
    private const string Library = """
        #!lua name=quota
        local function set() return redis.call('SET', 'new', 1) end
        redis.register_function('limited', set)
        redis.register_function{function_name='exempt', callback=set, flags={'allow-oom'}}
        """;

    private static readonly string[] Setup =
    [
        "SET k token", "HSET h a 1 b 2", "HSET lock me 1", "RPUSH l a b c", "SADD s a b", "ZADD z 1 a 2 b",
        "XADD x 1-1 a 1", "XADD x IDMP me first * a 1", "XGROUP CREATE x g 0",
        "XREADGROUP GROUP g c COUNT 1 STREAMS x >", "SET count 9",
    ];

    private readonly CommandHarness _store = new();

    public DataGrowthTests()
    {
        Array.ForEach(Setup, command => Run(command));
        _store.Run("FUNCTION", "LOAD", Library);
    }

    [Theory]
    [InlineData("SET new 1")]
    [InlineData("SET k other")]
    [InlineData("INCR n")]
    [InlineData("APPEND k more")]
    [InlineData("SETBIT k 1000 1")]
    [InlineData("PFADD p a")]
    [InlineData("HSET h c 3")]
    [InlineData("LPUSH l d")]
    [InlineData("SADD s c")]
    [InlineData("ZADD z 3 c")]
    [InlineData("GEOADD g 1 1 a")]
    [InlineData("XADD x * a 1")]
    [InlineData("XGROUP CREATE x g2 0")]
    [InlineData("COPY l l2")]
    [InlineData("SORT l ALPHA STORE l2")]
    [InlineData("SUNIONSTORE s2 s")]
    [InlineData("FCALL limited 0")]
    [InlineData("EVAL \"redis.call('DEL', 'k') redis.pcall('SET', 'new', 'tokens')\" 0")]
    [InlineData("EVAL \"redis.call('DEL', 'k') redis.call('SET', 'k', 1)\" 0")]
    [InlineData("EVAL \"redis.call('LPOP', 'l') redis.call('RPUSH', 'l', 'longer')\" 0")]
    [InlineData("SET h short")]
    public void A_write_that_adds_data_is_subject_to_the_quota(string command)
    {
        Run(command);

        Assert.True(_store.GrowsData);
    }

    [Theory]
    [InlineData("DEL k h")]
    [InlineData("UNLINK k")]
    [InlineData("GETDEL k")]
    [InlineData("EXPIRE k 10")]
    [InlineData("GETEX k EX 10")]
    [InlineData("SET k v EXAT 1")]
    [InlineData("RENAMENX k k2")]
    [InlineData("MOVE k 1")]
    [InlineData("FLUSHALL")]
    [InlineData("HDEL h a")]
    [InlineData("HEXPIRE h 10 FIELDS 1 a")]
    [InlineData("LPOP l")]
    [InlineData("BLPOP l 0")]
    [InlineData("LTRIM l 0 0")]
    [InlineData("LMOVE l work LEFT RIGHT")]
    [InlineData("BRPOPLPUSH l work 0")]
    [InlineData("SREM s a")]
    [InlineData("ZPOPMIN z")]
    [InlineData("XREADGROUP GROUP g c STREAMS x >")]
    [InlineData("XACK x g 1-1")]
    [InlineData("XTRIM x MAXLEN 1")]
    [InlineData("XGROUP DESTROY x g")]
    [InlineData("XGROUP DELCONSUMER x g c")]
    [InlineData("XADD x IDMP me first * a 1")]
    [InlineData("FCALL exempt 0")]
    [InlineData("FUNCTION DELETE quota")]
    [InlineData("SCRIPT LOAD return")]
    [InlineData("EVAL \"if redis.call('GET', 'k') == 'token' then redis.call('DEL', 'k') end\" 0")]
    [InlineData("EVAL \"if redis.call('HINCRBY', 'lock', 'me', -1) == 0 then redis.call('DEL', 'lock') end\" 0")]
    [InlineData("EVAL \"redis.call('SETNX', 'k', 'v') redis.call('LPOP', 'l')\" 0")]
    [InlineData("EVAL \"redis.call('DEL', 'k') redis.call('DECR', 'count')\" 0")]
    [InlineData("EVAL \"redis.call('DEL', 'k') redis.call('HINCRBY', 'h', 'a', -1)\" 0")]
    [InlineData("EVAL \"redis.call('LPOP', 'l') redis.call('INCR', 'count')\" 0")]
    [InlineData("EVAL \"redis.call('ZREM', 'z', 'a') redis.call('LPUSH', 'l', 'a')\" 0")]
    public void A_write_that_adds_no_data_is_exempt(string command)
    {
        Run(command);

        Assert.NotNull(_store.LastEntry);
        Assert.False(_store.GrowsData);
    }

    [Fact]
    public void Loading_a_library_is_subject_to_the_quota()
    {
        _store.Run("FUNCTION", "LOAD", "REPLACE", Library);

        Assert.True(_store.GrowsData);
    }

    [Fact]
    public void The_flag_allow_oom_exempts_only_its_own_script()
    {
        string[] script = ["EVAL", "#!lua flags=allow-oom\nredis.call('SET', 'new', 1)", "0"];

        _store.ExecuteTransaction([["DEL", "k"], script]);
        Assert.False(_store.GrowsData);

        _store.ExecuteTransaction([["SET", "k", "v"], script]);
        Assert.True(_store.GrowsData);
    }

    [Theory]
    [InlineData("DEL h", GrowthKind.None)]
    [InlineData("FLUSHALL", GrowthKind.None)]
    [InlineData("LPOP l", GrowthKind.None)]
    [InlineData("LMOVE l l LEFT RIGHT", GrowthKind.None)]
    [InlineData("MOVE k 1", GrowthKind.None)]
    [InlineData("RENAME k count", GrowthKind.None)]
    [InlineData("XCLAIM x g c 0 1-1", GrowthKind.None)]
    [InlineData("XACK x g 1-1", GrowthKind.None)]
    [InlineData("XTRIM x MAXLEN 1", GrowthKind.None)]
    [InlineData("XGROUP DELCONSUMER x g c", GrowthKind.None)]
    [InlineData("XGROUP DESTROY x g", GrowthKind.None)]
    [InlineData("LMOVE l work LEFT RIGHT", GrowthKind.Draining)]
    [InlineData("XREADGROUP GROUP g c STREAMS x >", GrowthKind.Draining)]
    [InlineData("XCLAIM x g d 0 1-1", GrowthKind.Draining)]
    [InlineData("EVAL \"redis.call('DEL', 'k') redis.call('SET', 'j', 1)\" 0", GrowthKind.Draining)]
    [InlineData("EVAL \"redis.call('SET', 'j', 1, 'EX', 9)\" 0", GrowthKind.Working)]
    [InlineData("RENAME k j", GrowthKind.Tolerated)]
    [InlineData("RENAME count j", GrowthKind.Tolerated)]
    [InlineData("EXPIRE k 10", GrowthKind.Tolerated)]
    [InlineData("HEXPIRE h 10 FIELDS 1 a", GrowthKind.Tolerated)]
    [InlineData("FCALL exempt 0", GrowthKind.Tolerated)]
    [InlineData("EVAL \"redis.call('MOVE', 'h', 1) redis.call('RENAME', 'k', 'j')\" 0", GrowthKind.Tolerated)]
    [InlineData("SET k v", GrowthKind.Ordinary)]
    public void A_write_is_classified_by_what_it_stores(string command, GrowthKind kind) =>
        Assert.Equal(kind, _store.Prepare(RedisClient.SplitArguments(command)).GrowthKind);

    public void Dispose() => _store.Dispose();

    private void Run(string command) =>
        Assert.DoesNotMatch("^-", _store.Run(RedisClient.SplitArguments(command)));
}
