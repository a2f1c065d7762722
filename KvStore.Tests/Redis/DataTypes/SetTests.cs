namespace KvStore.Tests.Redis;

/// <summary>The set commands.</summary>
public sealed class SetTests
{
    /// <summary>A <see cref="ReplyTable"/> that <see cref="CommandTests"/> runs.</summary>
    public const string Replies = """
        SADD s 1 2 3 2 → :3
        SADD s 3 4 → :1
        SCARD s → :4
        SMEMBERS s → *4 $1 1 $1 2 $1 3 $1 4
        SISMEMBER s 4 → :1
        SISMEMBER s 5 → :0
        SMISMEMBER s 1 5 → *2 :1 :0
        SMISMEMBER none 1 → *1 :0
        TYPE s → +set
        SREM s 4 5 → :1
        SREM none 1 → :0
        SADD t 2 3 5 → :3
        SINTER s t → *2 $1 2 $1 3
        SINTER s none → *0
        SUNION s t none → *4 $1 1 $1 2 $1 3 $1 5
        SDIFF s t → *1 $1 1
        SDIFF none t → *0
        SINTERCARD 2 s t → :2
        SINTERCARD 2 s t LIMIT 1 → :1
        SINTERCARD 2 s t LIMIT 0 → :2
        SINTERCARD 2 s t LIMIT -1 → -ERR LIMIT can't be negative
        SINTERCARD 2 s t FOO 1 → -ERR syntax error
        SINTERCARD 0 s → -ERR numkeys should be greater than 0
        SINTERCARD x s → -ERR numkeys should be greater than 0
        SINTERCARD 3 s t → -ERR Number of keys can't be greater than number of args
        SINTERSTORE u s t → :2
        SMEMBERS u → *2 $1 2 $1 3
        SUNIONSTORE u s t → :4
        SMEMBERS u → *4 $1 1 $1 2 $1 3 $1 5
        SDIFFSTORE u u s → :1
        SMEMBERS u → *1 $1 5
        SDIFFSTORE u s s → :0
        TYPE u → +none
        SMOVE s t 1 → :1
        SMOVE s t 1 → :0
        SMOVE s s 2 → :1
        SMOVE none z 2 → :0
        SMEMBERS t → *4 $1 1 $1 2 $1 3 $1 5
        SSCAN t 0 → *2 $1 0 *4 $1 1 $1 2 $1 3 $1 5
        SSCAN t 0 MATCH 5 COUNT 100 → *2 $1 0 *1 $1 5
        SSCAN none 0 → *2 $1 0 *0
        SSCAN t x → -ERR invalid cursor
        SPOP t 10 → *4 $1 1 $1 2 $1 3 $1 5
        SPOP t → $-1
        SPOP t 2 → *0
        SPOP s 0 → *0
        SPOP s -1 → -ERR value is out of range, must be positive
        SPOP s x → -ERR value is out of range, must be positive
        SPOP s 1 2 → -ERR syntax error
        SRANDMEMBER none → $-1
        SRANDMEMBER none 2 → *0
        SRANDMEMBER s 0 → *0
        SRANDMEMBER s x → -ERR value is not an integer or out of range
        SRANDMEMBER s 1 2 → -ERR syntax error
        SADD one 7 → :1
        SRANDMEMBER one → $1 7
        SRANDMEMBER one 5 → *1 $1 7
        SRANDMEMBER one -3 → *3 $1 7 $1 7 $1 7
        SPOP one → $1 7
        EXISTS one → :0
        SET str 1 → +OK
        SADD str 1 → -WRONGTYPE Operation against a key holding the wrong kind of value
        SINTER none str → -WRONGTYPE Operation against a key holding the wrong kind of value
        SMOVE s str 2 → -WRONGTYPE Operation against a key holding the wrong kind of value
        SMOVE none str 2 → :0
        SUNIONSTORE str s → :2
        TYPE str → +set
        """;

    [Fact]
    public void Random_members_are_uniformly_distributed()
    {
        using var store = new CommandHarness();
        var members = Enumerable.Range(0, 100).Select(i => $"{i}").ToArray();
        store.Run(["SADD", "s", .. members]);
        store.Run(["SREM", "s", .. members[..10]]); // The last members move into the vacated slots.

        var counts = Sample(count: "-50").Concat(Sample(count: "50")).CountBy(member => member).ToDictionary();

        Assert.Equal(members[10..].Order(), counts.Keys.Order());
        Assert.All(counts.Values, count => Assert.InRange(count, 330, 560)); // The mean is 444.

        IEnumerable<string> Sample(string count) =>
            Enumerable.Range(0, 400).SelectMany(_ => store.Execute("SRANDMEMBER", "s", count).AsStrings());
    }

    [Fact]
    public void A_pop_is_logged_as_the_deletion_of_the_member_that_it_chose()
    {
        using var store = new CommandHarness();
        store.Run(["SADD", "s", .. Enumerable.Range(0, 1_000).Select(i => $"{i}")]);

        var popped = store.Execute("SPOP", "s").ToText();

        // The member's two rows, the two rows of the member that takes over its slot, and the metadata.
        Assert.InRange(store.Changes.Count, 1, 5);
        Assert.Contains(
            store.Changes,
            change => change.IsDeleted && change.Key.Span.EndsWith(Encoding.UTF8.GetBytes($"\0{popped}")));
        Assert.Equal(":0", store.Run("SISMEMBER", "s", popped));
        Assert.Equal(":999", store.Run("SCARD", "s"));
    }

    [Fact]
    public void Random_operations_match_an_in_memory_model()
    {
        using var store = new CommandHarness();
        var random = new Random(1);
        var model = new HashSet<string>();
        for (var i = 0; i < 2_000; i++)
        {
            var member = $"{random.Next(50)}";
            switch (random.Next(5))
            {
                case 0:
                    var reply = store.Execute("SPOP", "s", $"{random.Next(4)}");
                    Assert.All(reply.AsStrings(), popped => Assert.True(model.Remove(popped)));
                    break;
                case 1:
                    Assert.Equal(model.Remove(member) ? ":1" : ":0", store.Run("SREM", "s", member));
                    break;
                default:
                    Assert.Equal(model.Add(member) ? ":1" : ":0", store.Run("SADD", "s", member));
                    break;
            }

            Assert.Equal(model.Order(), store.Execute("SRANDMEMBER", "s", $"{model.Count}").AsStrings().Order());
        }

        store.Run("SPOP", "s", "1000");
        Assert.Equal(0, store.CountRows());
    }
}
