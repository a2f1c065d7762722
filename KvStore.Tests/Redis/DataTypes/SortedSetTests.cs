using KvStore.Storage;

namespace KvStore.Tests.Redis;

/// <summary>The sorted set commands.</summary>
public sealed class SortedSetTests
{
    /// <summary>A <see cref="ReplyTable"/> that <see cref="CommandTests"/> runs.</summary>
    public const string Scores = """
        ZADD z 1 a 2 b 3 c → :3
        ZADD z 1.5 a 4 d → :1
        ZADD z CH 1.5 a 5 d 6 e → :2
        ZADD z NX 9 a 7 f → :1
        ZADD z XX CH 8 f 9 g → :1
        ZADD z GT CH 1 f 10 e → :1
        ZADD z LT CH 1 f 11 e → :1
        ZADD z INCR 2.5 a → $1 4
        ZADD z NX INCR 1 a → $-1
        ZADD z XX INCR 1 g → $-1
        ZADD z GT INCR -1 a → $-1
        ZINCRBY z -4 a → $1 0
        ZINCRBY z 1 g → $1 1
        ZRANGE z 0 -1 WITHSCORES → *14 $1 a $1 0 $1 f $1 1 $1 g $1 1 $1 b $1 2 $1 c $1 3 $1 d $1 5 $1 e $2 10
        ZADD z NX XX 1 a → -ERR XX and NX options at the same time are not compatible
        ZADD z GT LT 1 a → -ERR GT, LT, and/or NX options at the same time are not compatible
        ZADD z NX GT 1 a → -ERR GT, LT, and/or NX options at the same time are not compatible
        ZADD z INCR 1 a 2 b → -ERR INCR option supports a single increment-element pair
        ZADD z 1 a 2 → -ERR syntax error
        ZADD z CH NX XX → -ERR syntax error
        ZADD z nan a → -ERR value is not a valid float
        ZADD z 1 a x b → -ERR value is not a valid float
        ZADD z "" a → -ERR value is not a valid float
        ZINCRBY z x a → -ERR value is not a valid float
        ZSCORE z a → $1 0
        ZSCORE z none → $-1
        ZMSCORE z b none c → *3 $1 2 $-1 $1 3
        ZMSCORE none b → *1 $-1
        ZCARD z → :7
        ZCARD none → :0
        ZREM z g none → :1
        ZRANK z a → :0
        ZRANK z d → :4
        ZREVRANK z a → :5
        ZRANK z none → $-1
        ZREVRANK none a → $-1
        TYPE z → +zset
        """;

    /// <inheritdoc cref="Scores"/>
    public const string Ranges = """
        ZADD z inf h 1e20 g 1e16 f 1000000 e 1.5 d 0 c -2.25 b -inf a → :8
        ZRANGE z 0 -1 WITHSCORES → *16 $1 a $4 -inf $1 b $5 -2.25 $1 c $1 0 $1 d $3 1.5 $1 e $7 1000000 $1 f
            $17 10000000000000000 $1 g $5 1e+20 $1 h $3 inf
        ZINCRBY z -inf h → -ERR resulting score is not a number (NaN)
        ZADD z INCR inf a → -ERR resulting score is not a number (NaN)
        ZRANGE z 0 2 → *3 $1 a $1 b $1 c
        ZRANGE z -3 -1 → *3 $1 f $1 g $1 h
        ZRANGE z -100 100 → *8 $1 a $1 b $1 c $1 d $1 e $1 f $1 g $1 h
        ZRANGE z 5 3 → *0
        ZRANGE z 8 9 → *0
        ZRANGE z 0 1 REV → *2 $1 h $1 g
        ZREVRANGE z -2 -1 WITHSCORES → *4 $1 b $5 -2.25 $1 a $4 -inf
        ZRANGE z 0 1.5 BYSCORE → *2 $1 c $1 d
        ZRANGE z (0 1.5 BYSCORE → *1 $1 d
        ZRANGE z 0 (1.5 BYSCORE WITHSCORES → *2 $1 c $1 0
        ZRANGE z 1.5 0 BYSCORE REV → *2 $1 d $1 c
        ZRANGE z (1.5 -inf BYSCORE REV LIMIT 1 1 → *1 $1 b
        ZRANGE z 1 0 BYSCORE → *0
        ZRANGEBYSCORE z -inf +inf LIMIT 2 3 → *3 $1 c $1 d $1 e
        ZRANGEBYSCORE z -inf +inf LIMIT 2 -1 WITHSCORES
            → *12 $1 c $1 0 $1 d $3 1.5 $1 e $7 1000000 $1 f $17 10000000000000000 $1 g $5 1e+20 $1 h $3 inf
        ZRANGEBYSCORE z -inf +inf LIMIT -1 2 → *0
        ZREVRANGEBYSCORE z +inf (0 WITHSCORES LIMIT 1 2 → *4 $1 g $5 1e+20 $1 f $17 10000000000000000
        ZCOUNT z -inf +inf → :8
        ZCOUNT z (-inf (inf → :6
        ZCOUNT z 5 1 → :0
        ZCOUNT none 1 5 → :0
        ZRANGE z x 1 BYSCORE → -ERR min or max is not a float
        ZCOUNT z 1 x → -ERR min or max is not a float
        ZCOUNT z 1 nan → -ERR min or max is not a float
        ZRANGE z a b → -ERR value is not an integer or out of range
        ZRANGE z 0 1 LIMIT 0 1
            → -ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX
        ZRANGE z 0 1 FOO → -ERR syntax error
        ZRANGE z - + BYLEX WITHSCORES → -ERR syntax error, WITHSCORES not supported in combination with BYLEX
        ZREVRANGE z 0 1 BYSCORE → -ERR syntax error
        ZREVRANGE z 0 1 REV → -ERR syntax error
        ZRANGEBYSCORE z 1 5 REV → -ERR syntax error
        ZRANGEBYSCORE z 1 5 LIMIT 0 → -ERR syntax error
        ZRANGESTORE y z 1 2 → :2
        ZRANGE y 0 -1 WITHSCORES → *4 $1 b $5 -2.25 $1 c $1 0
        ZRANGESTORE y z 0 inf BYSCORE LIMIT 1 2 → :2
        ZRANGE y 0 -1 WITHSCORES → *4 $1 d $3 1.5 $1 e $7 1000000
        ZRANGESTORE y z 0 1 WITHSCORES → -ERR syntax error
        ZRANGESTORE y none 0 1 → :0
        EXISTS y → :0
        ZREMRANGEBYSCORE z 0 (1000000 → :2
        ZREMRANGEBYRANK z -2 -1 → :2
        ZREMRANGEBYRANK none 0 -1 → :0
        ZREMRANGEBYRANK z x 1 → -ERR value is not an integer or out of range
        ZREMRANGEBYSCORE z x 1 → -ERR min or max is not a float
        ZRANGE z 0 -1 → *4 $1 a $1 b $1 e $1 f
        ZREMRANGEBYRANK z 0 -1 → :4
        EXISTS z → :0
        """;

    /// <inheritdoc cref="Scores"/>
    public const string LexRanges = """
        ZADD z 0 a 0 b 0 c 0 d 0 ab → :5
        ZRANGEBYLEX z - + → *5 $1 a $2 ab $1 b $1 c $1 d
        ZRANGEBYLEX z [b + → *3 $1 b $1 c $1 d
        ZRANGEBYLEX z (b [d → *2 $1 c $1 d
        ZRANGEBYLEX z [a (b → *2 $1 a $2 ab
        ZRANGEBYLEX z (a (b → *1 $2 ab
        ZRANGEBYLEX z + - → *0
        ZRANGEBYLEX z - + LIMIT 1 2 → *2 $2 ab $1 b
        ZREVRANGEBYLEX z + - LIMIT 1 2 → *2 $1 c $1 b
        ZREVRANGEBYLEX z [c (ab → *2 $1 c $1 b
        ZRANGE z [c (ab BYLEX REV → *2 $1 c $1 b
        ZRANGE z [ab (c BYLEX LIMIT 0 1 → *1 $2 ab
        ZRANGEBYLEX z a b → -ERR min or max not valid string range item
        ZRANGEBYLEX z [a x → -ERR min or max not valid string range item
        ZRANGEBYLEX z - + WITHSCORES → -ERR syntax error, WITHSCORES not supported in combination with BYLEX
        ZLEXCOUNT z - + → :5
        ZLEXCOUNT z [b [c → :2
        ZLEXCOUNT z a b → -ERR min or max not valid string range item
        ZREMRANGEBYLEX z [b (d → :2
        ZREMRANGEBYLEX z x y → -ERR min or max not valid string range item
        ZRANGE z 0 -1 → *3 $1 a $2 ab $1 d
        """;

    /// <inheritdoc cref="Scores"/>
    public const string PopsAndSampling = """
        ZADD z 1 a 2 b 3 c 4 d 5 e 6 f → :6
        ZPOPMIN z → *2 $1 a $1 1
        ZPOPMAX z → *2 $1 f $1 6
        ZPOPMIN z 0 → *0
        ZPOPMIN z 2 → *4 $1 b $1 2 $1 c $1 3
        ZPOPMIN z -1 → -ERR value is out of range, must be positive
        ZPOPMIN z x → -ERR value is out of range, must be positive
        ZPOPMIN z 1 2 → -ERR syntax error
        ZPOPMIN none → *0
        ZPOPMAX none 2 → *0
        ZMPOP 2 none z MIN → *2 $1 z *1 *2 $1 d $1 4
        ZMPOP 2 none z MAX COUNT 5 → *2 $1 z *1 *2 $1 e $1 5
        ZMPOP 1 none MIN → *-1
        ZMPOP 0 z MIN → -ERR numkeys should be greater than 0
        ZMPOP x z MIN → -ERR numkeys should be greater than 0
        ZMPOP 3 z MIN → -ERR syntax error
        ZMPOP 1 z FOO → -ERR syntax error
        ZMPOP 1 z MIN COUNT 0 → -ERR count should be greater than 0
        ZMPOP 1 z MIN COUNT → -ERR syntax error
        EXISTS z → :0
        ZADD z 1 a 2 b 3 c 4 d → :4
        BZPOPMIN none z 0 → *3 $1 z $1 a $1 1
        BZPOPMAX z none 0 → *3 $1 z $1 d $1 4
        BZMPOP 0 2 none z MAX COUNT 5 → *2 $1 z *2 *2 $1 c $1 3 *2 $1 b $1 2
        EXISTS z → :0
        ZRANDMEMBER none → $-1
        ZRANDMEMBER none 3 → *0
        ZADD one 7 a → :1
        ZRANDMEMBER one → $1 a
        ZRANDMEMBER one 5 → *1 $1 a
        ZRANDMEMBER one -2 WITHSCORES → *4 $1 a $1 7 $1 a $1 7
        ZRANDMEMBER one 1 FOO → -ERR syntax error
        ZRANDMEMBER one x → -ERR value is not an integer or out of range
        ZSCAN one 0 → *2 $1 0 *2 $1 a $1 7
        ZSCAN one 0 MATCH b* → *2 $1 0 *0
        ZSCAN none 0 → *2 $1 0 *0
        SET str 1 → +OK
        ZADD str 1 a → -WRONGTYPE Operation against a key holding the wrong kind of value
        ZPOPMIN str → -WRONGTYPE Operation against a key holding the wrong kind of value
        ZRANGE str 0 -1 → -WRONGTYPE Operation against a key holding the wrong kind of value
        ZMPOP 2 none str MIN → -WRONGTYPE Operation against a key holding the wrong kind of value
        GET one → -WRONGTYPE Operation against a key holding the wrong kind of value
        """;

    /// <inheritdoc cref="Scores"/>
    public const string SetAlgebra = """
        ZADD a 1 x 2 y 3 z → :3
        ZADD b 10 y 20 z 30 w → :3
        SADD s x z → :2
        ZUNION 2 a b → *4 $1 x $1 y $1 z $1 w
        ZUNION 2 a b WITHSCORES → *8 $1 x $1 1 $1 y $2 12 $1 z $2 23 $1 w $2 30
        ZUNION 2 a b WEIGHTS 2 0.5 WITHSCORES → *8 $1 x $1 2 $1 y $1 9 $1 w $2 15 $1 z $2 16
        ZUNION 2 a b AGGREGATE MAX WITHSCORES → *8 $1 x $1 1 $1 y $2 10 $1 z $2 20 $1 w $2 30
        ZUNION 2 a s AGGREGATE MIN WEIGHTS 1 5 WITHSCORES → *6 $1 x $1 1 $1 y $1 2 $1 z $1 3
        ZINTER 2 a b WITHSCORES → *4 $1 y $2 12 $1 z $2 23
        ZINTER 3 a b s WITHSCORES → *2 $1 z $2 24
        ZINTER 2 a none → *0
        ZINTERCARD 2 a b → :2
        ZINTERCARD 2 a b LIMIT 1 → :1
        ZINTERCARD 2 a b LIMIT -1 → -ERR LIMIT can't be negative
        ZINTERCARD 0 a → -ERR at least 1 input key is needed for 'zintercard' command
        ZDIFF 2 a b WITHSCORES → *2 $1 x $1 1
        ZDIFF 2 a s WITHSCORES → *2 $1 y $1 2
        ZDIFF 2 a b WEIGHTS 1 1 → -ERR syntax error
        ZUNIONSTORE c 2 a b WEIGHTS 1 2 → :4
        ZRANGE c 0 -1 WITHSCORES → *8 $1 x $1 1 $1 y $2 22 $1 z $2 43 $1 w $2 60
        ZINTERSTORE c 2 c a AGGREGATE MIN → :3
        ZRANGE c 0 -1 WITHSCORES → *6 $1 x $1 1 $1 y $1 2 $1 z $1 3
        ZDIFFSTORE c 2 a b → :1
        ZRANGE c 0 -1 WITHSCORES → *2 $1 x $1 1
        ZUNIONSTORE c 1 none → :0
        EXISTS c → :0
        ZADD i inf x → :1
        ZADD j -inf x → :1
        ZUNION 2 i j WITHSCORES → *2 $1 x $1 0
        ZUNION 1 i WEIGHTS 0 WITHSCORES → *2 $1 x $1 0
        ZUNION 0 a → -ERR at least 1 input key is needed for 'zunion' command
        ZUNION 3 a b → -ERR syntax error
        ZUNION 2 a b WEIGHTS 1 → -ERR syntax error
        ZUNION 2 a b WEIGHTS 1 x → -ERR weight value is not a float
        ZUNION 2 a b AGGREGATE FOO → -ERR syntax error
        ZUNIONSTORE c 0 a → -ERR at least 1 input key is needed for 'zunionstore' command
        ZUNIONSTORE c 2 a b WITHSCORES → -ERR syntax error
        ZDIFFSTORE c 0 a → -ERR at least 1 input key is needed for 'zdiffstore' command
        SET str 1 → +OK
        ZUNION 2 none str → -WRONGTYPE Operation against a key holding the wrong kind of value
        ZUNIONSTORE str 1 s → :2
        TYPE str → +zset
        """;

    [Fact]
    public void Encoded_scores_sort_numerically_and_formatted_scores_round_trip()
    {
        double[] scores =
        [
            double.NegativeInfinity, double.MinValue, -1e20, -1.5, -double.Epsilon, 0,
            double.Epsilon, 0.1, 1, 1e15 + 0.5, 1e17, double.MaxValue, double.PositiveInfinity,
        ];

        Assert.Equal(scores, scores.Reverse().OrderBy(Score.ToSortable));
        Assert.Equal(Score.ToSortable(0), Score.ToSortable(-0.0));
        foreach (var score in scores)
        {
            Assert.True(Score.TryParse(Encoding.UTF8.GetBytes(Score.Format(score)), out var parsed));
            Assert.Equal(score, parsed);
        }
    }

    [Theory]
    [InlineData(-1.5, "-1.5")]
    [InlineData(0.000001, "0.000001")]
    [InlineData(0.0000001, "1e-7")]
    [InlineData(0.00012345, "1.2345e-4")]
    [InlineData(0.0012345678901234567, "0.0012345678901234567")]
    [InlineData(1.2345678901234567e23, "123456789012345670000000")]
    [InlineData(1e22, "1e+22")]
    [InlineData(-2.2250738585072014e-308, "-2.2250738585072014e-308")]
    [InlineData(double.NegativeInfinity, "-inf")]
    [InlineData(double.NaN, "nan")]
    public void A_score_has_an_exponent_where_Redis_uses_one(double score, string expected) =>
        Assert.Equal(expected, Score.Format(score));

    [Fact]
    public void A_change_of_score_logs_three_rows_and_metadata_without_member_names()
    {
        using var store = new CommandHarness();
        store.Run("ZADD", "z", "1", "lowest", "2", "highest");

        store.Run("ZINCRBY", "z", "5", "lowest");

        // The previous release trusts the bounds, so they must be present and contain every score row.
        var metadata = CollectionMetadata.Parser.ParseFrom(
            store.Changes.Single(change => change.Type == DataType.SortedSet).Value.Span);
        Assert.Equal(4, store.Changes.Count);
        Assert.Equal([1], metadata.ScoreLowerBound.ToByteArray());
        Assert.Equal([2], metadata.ScoreUpperBound.ToByteArray());
    }

    [Theory]
    [InlineData("ZPOPMIN", 1)]
    [InlineData("ZPOPMAX", -1)]
    public void A_pop_narrows_the_scan_bounds_to_exclude_its_tombstone(string popCommand, int scoreStep)
    {
        using var store = new CommandHarness();
        store.Run("ZADD", "queue", "0", "first");
        for (var i = 1; i < 100; i++)
        {
            store.Run("ZADD", "queue", $"{i * scoreStep}", new string('m', i));
            store.Run(popCommand, "queue");

            var metadata = CollectionMetadata.Parser.ParseFrom(
                store.Changes.Single(change => change.Type == DataType.SortedSet).Value.Span);
            var deletedRows = store.Changes
                .Where(change => change.IsDeleted)
                .Select(change => ElementRow.GetElement(change.Key).ToArray());

            // A member has two rows: the one indexed by name has the prefix 0, and the other is indexed by score.
            var scoreRow = Assert.Single(deletedRows, row => row[0] != 0);
            var isWithinBounds = scoreRow.AsSpan().SequenceCompareTo(metadata.ScoreLowerBound.Span) >= 0
                && scoreRow.AsSpan().SequenceCompareTo(metadata.ScoreUpperBound.Span) < 0;
            Assert.False(isWithinBounds);
        }
    }

    [Fact]
    public void Random_operations_match_an_in_memory_model()
    {
        using var store = new CommandHarness();
        var random = new Random(1);
        var model = new Dictionary<string, int>();
        for (var i = 0; i < 2_000; i++)
        {
            var member = new string((char)('a' + random.Next(4)), 1 + (random.Next(10) * 15));
            var score = random.Next(-5, 5);
            switch (random.Next(6))
            {
                case 0:
                    store.Run("ZPOPMIN", "z", "2");
                    RemoveFromModel(InRankOrder(model).Take(2));
                    break;
                case 1:
                    store.Run("ZPOPMAX", "z");
                    RemoveFromModel(InRankOrder(model).TakeLast(1));
                    break;
                case 2:
                    Assert.Equal(model.Remove(member) ? ":1" : ":0", store.Run("ZREM", "z", member));
                    break;
                default:
                    var scoreText = score.ToString(CultureInfo.InvariantCulture);
                    Assert.Equal(model.ContainsKey(member) ? ":0" : ":1", store.Run("ZADD", "z", scoreText, member));
                    model[member] = score;
                    break;
            }

            var start = random.Next(10);
            AssertMatchesModel(store, model, start, stop: start + random.Next(10));
        }

        store.Run("ZREMRANGEBYRANK", "z", "0", "-1");
        Assert.Equal(0, store.CountRows());

        void RemoveFromModel(IEnumerable<string> members)
        {
            foreach (var member in members)
            {
                model.Remove(member);
            }
        }
    }

    private static void AssertMatchesModel(CommandHarness store, Dictionary<string, int> model, int start, int stop)
    {
        var ranked = InRankOrder(model);
        Assert.Equal(ranked, store.Execute("ZRANGE", "z", "0", "-1").AsStrings());
        Assert.Equal(
            ranked.Where(member => model[member] is >= -2 and < 3),
            store.Execute("ZRANGEBYSCORE", "z", "-2", "(3").AsStrings());
        Assert.Equal(ranked.Take(start..(stop + 1)), store.Execute("ZRANGE", "z", $"{start}", $"{stop}").AsStrings());
        Assert.Equal(
            Enumerable.Reverse(ranked).Take(start..(stop + 1)),
            store.Execute("ZREVRANGE", "z", $"{start}", $"{stop}").AsStrings());
        Assert.Equal($":{model.Values.Count(score => score is > -3 and <= 2)}", store.Run("ZCOUNT", "z", "(-3", "2"));
        Assert.Equal(
            Enumerable.Reverse(ranked).Where(member => model[member] <= 3).Skip(start).Take(3),
            store.Execute("ZREVRANGEBYSCORE", "z", "3", "-inf", "LIMIT", $"{start}", "3").AsStrings());
        Assert.Equal(
            ranked.Skip(start).Take(3),
            store.Execute("SORT", "z", "BY", "nosort", "LIMIT", $"{start}", "3").AsStrings());
        if (ranked.Count > 0)
        {
            Assert.Equal(":0", store.Run("ZRANK", "z", ranked[0]));
            Assert.Equal($":{ranked.Count - 1}", store.Run("ZRANK", "z", ranked[^1]));
            Assert.Equal($":{start % ranked.Count}", store.Run("ZREVRANK", "z", ranked[^(1 + (start % ranked.Count))]));
        }
    }

    private static List<string> InRankOrder(Dictionary<string, int> model) =>
        [.. model.Keys.OrderBy(member => model[member]).ThenBy(member => member, StringComparer.Ordinal)];
}
