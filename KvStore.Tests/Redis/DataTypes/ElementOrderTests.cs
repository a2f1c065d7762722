using KvStore.Storage;

namespace KvStore.Tests.Redis;

/// <summary>The order in which small hashes, sets and sorted sets return their elements.</summary>
public sealed class ElementOrderTests
{
    public static TheoryData<string, string> ReplyTables { get; } = new()
    {
        {
            "hash", """
            HSET h z 1 a 2 m 3 → :3
            HGETALL h → *6 $1 z $1 1 $1 a $1 2 $1 m $1 3
            HSET h z 4 → :0
            HINCRBY h a 3 → :5
            HVALS h → *3 $1 4 $1 5 $1 3
            HDEL h z → :1
            HSET h z 6 b 7 → :2
            HKEYS h → *4 $1 a $1 m $1 z $1 b
            HRANDFIELD h 9 → *4 $1 a $1 m $1 z $1 b
            HSCAN h 0 COUNT 1 NOVALUES → *2 $1 0 *4 $1 a $1 m $1 z $1 b
            HSCAN h 0 MATCH [bz] → *2 $1 0 *4 $1 z $1 6 $1 b $1 7
            COPY h copy → :1
            HSET copy c 8 → :1
            HKEYS copy → *5 $1 a $1 m $1 z $1 b $1 c
            """
        },
        {
            "hash with field TTLs", """
            HSET h z 1 a 2 m 3 b 4 → :4
            HEXPIREAT h 4000000002 FIELDS 1 m → *1 :1
            HEXPIREAT h 4000000001 FIELDS 1 b → *1 :1
            HKEYS h → *4 $1 b $1 m $1 z $1 a
            HEXPIREAT h 4000000001 FIELDS 1 z → *1 :1
            HINCRBY h b 1 → :5
            HKEYS h → *4 $1 z $1 b $1 m $1 a
            HPERSIST h FIELDS 1 b → *1 :1
            HSET h z 6 → :0
            HKEYS h → *4 $1 m $1 a $1 b $1 z
            """
        },
        {
            "hash whose TTLs are set again", """
            HSETEX h EXAT 4000000001 FIELDS 4 x 1 y 2 z 3 y 4 → :1
            HKEYS h → *3 $1 y $1 z $1 x
            HEXPIREAT h 4000000001 FIELDS 1 x → *1 :1
            HSETEX h KEEPTTL FIELDS 1 z 5 → :1
            HKEYS h → *3 $1 x $1 y $1 z
            """
        },
        {
            "stored union", """
            SADD large 10 c a → :3
            SADD small b → :1
            SUNIONSTORE u large small → :4
            SMEMBERS u → *4 $2 10 $1 c $1 a $1 b
            """
        },
        {
            "set", """
            SADD s 10 2 -5 → :3
            SMEMBERS s → *3 $2 -5 $1 2 $2 10
            SADD s z 1 a → :3
            SMEMBERS s → *6 $2 -5 $1 2 $2 10 $1 z $1 1 $1 a
            SREM s 2 z → :2
            SADD s z → :1
            SRANDMEMBER s 9 → *5 $2 -5 $2 10 $1 1 $1 a $1 z
            SSCAN s 0 COUNT 1 → *2 $1 0 *5 $2 -5 $2 10 $1 1 $1 a $1 z
            SADD t z 1 10 → :3
            SINTER s t → *3 $1 z $1 1 $2 10
            SORT t BY nosort STORE l → :3
            LRANGE l 0 -1 → *3 $1 1 $2 10 $1 z
            """
        },
        {
            "sorted set", """
            ZADD z 2 a 1 b → :2
            ZSCAN z 0 COUNT 1 → *2 $1 0 *4 $1 b $1 1 $1 a $1 2
            """
        },
    };

    [Theory]
    [MemberData(nameof(ReplyTables))]
    public void Replies_are_those_of_Redis(string subject, string table) =>
        CommandHarness.AssertReplies(subject, table);

    [Fact]
    public void The_largest_ordered_hash_keeps_its_order_across_a_restart()
    {
        using var store = new CommandHarness();
        var names = Enumerable.Range(0, InsertionOrder.MaxHashFields).Select(i => $"f{1_000 - i}").ToList();
        names.ForEach(name => store.Run("HSET", "h", name, "v"));

        store.Reopen();

        Assert.Equal(names, store.Execute("HKEYS", "h").AsStrings());
    }

    [Fact]
    public void The_order_survives_many_deletions()
    {
        using var store = new CommandHarness();
        store.Run("HSET", "h", "z", "v", "m", "v");
        store.Run("SADD", "s", "z", "m");
        for (var i = 0; i < 200; i++)
        {
            store.Run("HDEL", "h", "a");
            store.Run("HSET", "h", "a", "v");
            store.Run("SREM", "s", "a");
            store.Run("SADD", "s", "a");
        }

        Assert.Equal(["z", "v", "m", "v", "a", "v"], store.Execute("HGETALL", "h").AsStrings());
        Assert.Equal(["z", "m", "a"], store.Execute("SMEMBERS", "s").AsStrings());
    }

    [Fact]
    public void Dump_and_restore_keep_the_order()
    {
        using var store = new CommandHarness();
        store.Run("HSET", "h", "z", "1", "a", "2", "m", "3", "b", "4", "y", "5");
        store.Run("HEXPIRE", "h", "100", "FIELDS", "3", "m", "y", "b");
        store.Run("SADD", "s", "z", "2", "a");

        foreach (var key in new[] { "h", "s" })
        {
            var payload = store.Execute("DUMP", key).Text.ToArray();
            store.Execute([.. "RESTORE"u8], Encoding.UTF8.GetBytes($"{key}2"), [.. "0"u8], payload);
        }

        Assert.Equal(["b", "y", "m", "z", "a"], store.Execute("HKEYS", "h2").AsStrings());
        Assert.Equal(["z", "2", "a"], store.Execute("SMEMBERS", "s2").AsStrings());
    }
}
