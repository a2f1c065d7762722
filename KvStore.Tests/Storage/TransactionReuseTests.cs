using KvStore.Storage;
using KvStore.Tests.Redis;

namespace KvStore.Tests.Storage;

/// <summary>Tests what a leader allocates to execute a command, and that reuse carries nothing over.</summary>
public sealed class TransactionReuseTests
{
    // Like a job that BullMQ adds, it writes several keys of different types.
    private const string AddJob = "local id = redis.call('INCR', 'id') "
        + "redis.call('HSET', 'job:' .. id, 'name', 'mail', 'data', ARGV[1], 'opts', '{}', 'delay', 0, 'priority', 0) "
        + "redis.call('LPUSH', 'wait', id) redis.call('ZADD', 'marker', id, 0) "
        + "redis.call('XADD', 'events', '*', 'event', 'waiting', 'jobId', id)";

    private const string ReadOften = "redis.call('HSET', 'hash', 'f', 1) "
        + "for i = 1, 100 do redis.call('HLEN', 'hash') end";

    [Fact]
    public void A_reused_transaction_does_not_keep_the_buffer_of_many_long_keys()
    {
        using var leader = new CommandHarness();
        var txn = leader.BeginTransaction();
        var keys = Enumerable.Range(0, 32).Select(i => Encoding.UTF8.GetBytes($"{i}".PadRight(60_000))).ToList();
        keys.ForEach(key => txn.Read(key));
        txn.Rollback();

        var before = GC.GetAllocatedBytesForCurrentThread();
        keys.ForEach(key => txn.Read(key));

        // Growing by doubling allocates twice the keys' 2 MB or more.
        Assert.InRange(GC.GetAllocatedBytesForCurrentThread() - before, 3_500_000, long.MaxValue);
    }

    [Theory]
    [InlineData(450, "SET", "key#", "value")]
    [InlineData(1_500, "HSET", "hash", "field", "value#")]
    [InlineData(1_300, "LPUSH", "list", "value#")]
    [InlineData(1_600, "PFADD", "sketch", "element#")]
    [InlineData(9_500, "EVAL", AddJob, "0", "#")]
    [InlineData(21_000, "EVAL", ReadOften, "0")]
    public void A_command_allocates_little(int maxBytes, params string[] command)
    {
        using var leader = new CommandHarness(cacheBytes: NodeStore.DefaultCacheBytes);
        var bytes = new List<long>();

        for (var i = 0; i < 101; i++)
        {
            leader.Execute([.. command.Select(argument => argument.Replace("#", $"{i}"))]);
            bytes.Add(leader.AllocatedBytes);
        }

        Assert.InRange(bytes.Order().ElementAt(bytes.Count / 2), 0, maxBytes);
    }

    [Fact]
    public void Metadata_that_a_discarded_transaction_changed_is_not_reused()
    {
        using var leader = new CommandHarness();
        leader.Run("RPUSH", "list", "a");
        leader.DiscardsWrites = true;
        const string Script = "redis.call('RPUSH', 'list', 'b') return redis.call('LRANGE', 'list', 0, -1)";

        Assert.All(Enumerable.Range(0, 3), _ => Assert.Equal("*2 $1 a $1 b", leader.Run("EVAL", Script, "0")));
    }

    [Fact]
    public void Metadata_is_shared_between_commands_but_not_within_one()
    {
        var encoded = new CollectionMetadata { Id = ElementRow.ScriptsId, Count = 1 }.Encode();
        var cache = default(MetadataCache);
        cache.BeginCommand();
        cache.BeginCommand();

        var (first, second) = (cache.Decode(encoded), cache.Decode(encoded));
        cache.BeginCommand();

        Assert.NotSame(first, second);
        Assert.Same(second, cache.Decode(encoded));
    }

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    public void Scripts_in_a_reused_transaction_equal_their_commands_on_their_own(int seed)
    {
        string[] templates =
        [
            "RPUSH l$ #", "LPOP l$", "LMOVE l$ l$ LEFT RIGHT", "LRANGE l$ 0 -1", "RENAME l$ l$", "COPY l$ l$ REPLACE",
            "HSET h$ f# v#", "HDEL h$ f#", "HINCRBY h$ f# 1", "HGETALL h$", "DEL h$ l$", "LPUSH h$ #",
            "ZADD z$ # m#", "ZPOPMIN z$", "ZUNIONSTORE z$ 2 z$ z$", "ZRANGE z$ 0 -1", "SET s# #", "GET s#",
        ];
        var random = new Random(seed);
        using var scripted = new CommandHarness(seed);
        using var plain = new CommandHarness(seed);
        for (var round = 0; round < 200; round++)
        {
            var commands = random.GetItems(templates, random.Next(1, 60)).Select(Fill).ToList();
            var calls = commands.Select(command => $"redis.pcall('{string.Join("', '", command)}')");
            scripted.DiscardsWrites = random.Next(4) == 0;

            var reply = scripted.Run("EVAL", $"return {{{string.Join(", ", calls)}}}", "0");

            if (!scripted.DiscardsWrites)
            {
                var expected = $"*{commands.Count} {string.Join(' ', commands.Select(plain.Run))}";
                Assert.Equal(expected, reply);
            }
        }

        string[] Fill(string template) => string.Concat(template.Select(
            character => character switch
            {
                '$' => $"{random.Next(3)}",
                '#' => $"{random.Next(20)}",
                _ => $"{character}",
            })).Split(' ');
    }
}
