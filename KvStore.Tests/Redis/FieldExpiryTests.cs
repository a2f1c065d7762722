using KvStore.Resp;
using static KvStore.Tests.Redis.HashTests;

namespace KvStore.Tests.Redis;

/// <summary>A field of a hash ends when it is to, and nothing is left of it.</summary>
public sealed class FieldExpiryTests
{
    [Fact]
    public void A_field_that_has_ended_is_shown_nowhere()
    {
        using var store = new CommandHarness();
        store.Run("HSET", "h", "a", "1", "b", "2");
        store.Run("HPEXPIRE", "h", "1000", "FIELDS", "1", "a");
        store.NowMs += 999;
        Assert.Equal(":2", store.Run("HLEN", "h"));
        store.NowMs += 1;

        Assert.Equal(":1", store.Run("HLEN", "h"));
        Assert.Equal("$-1", store.Run("HGET", "h", "a"));
        Assert.Equal("*2 $1 b $1 2", store.Run("HGETALL", "h"));
        Assert.Equal("*2 $1 0 *2 $1 b $1 2", store.Run("HSCAN", "h", "0"));
        Assert.Equal("*1 $1 b", store.Run("HRANDFIELD", "h", "5"));
        Assert.Equal("*3 :1 $-1 *2 $1 b $1 2", store.Run(
            "EVAL",
            "return { redis.call('HLEN', KEYS[1]), redis.call('HGET', KEYS[1], 'a'), redis.call('HGETALL', KEYS[1]) }",
            "1",
            "h"));
        Assert.Equal(":0", store.Run("HDEL", "h", "a"));
        Assert.Equal(":1", store.Run("HSETEX", "h", "KEEPTTL", "FNX", "FIELDS", "1", "a", "3"));
        Assert.Equal("*1 :-1", store.Run("HTTL", "h", "FIELDS", "1", "a"));
    }

    [Fact]
    public void A_hash_whose_fields_have_all_ended_is_deleted_with_all_its_rows()
    {
        using var store = new CommandHarness();
        store.Run("HSETEX", "h", "PX", "1000", "FIELDS", "2", "a", "1", "b", "2");
        store.Run("HSETEX", "h", "PX", "2000", "FIELDS", "1", "c", "3");
        store.NowMs += 1000;
        store.SweepExpired();
        Assert.Equal("*2 $1 c $1 3", store.Run("HGETALL", "h"));
        Assert.Equal(3, store.CountRows()); // The key, the field, and when that ends.

        store.NowMs += 1000;
        store.SweepExpired();

        Assert.Equal(":0", store.Run("EXISTS", "h"));
        Assert.Equal(0, store.CountRows());
    }

    [Fact]
    public void Many_fields_that_end_at_once_are_deleted_in_parts()
    {
        using var store = new CommandHarness();
        foreach (var part in Enumerable.Range(0, 9_000).Chunk(1_000))
        {
            store.Run(["HSETEX", "h", "PX", "1000", "FIELDS", "1000", .. part.SelectMany(i => new[] { $"f{i}", "v" })]);
        }

        store.Run("HSET", "h", "stays", "1");
        store.NowMs += 1000;

        var parts = 1;
        for (; store.SweepExpired(); parts++)
        {
            Assert.Equal(":1", store.Run("HLEN", "h"));
        }

        Assert.Equal(3, parts);
        Assert.Equal(2, store.CountRows());
    }

    [Theory]
    [InlineData("DEL", "h")]
    [InlineData("SET", "h", "v")]
    [InlineData("RENAME", "other", "h")]
    public void Whatever_takes_its_place_takes_the_ends_away(params string[] command)
    {
        foreach (var fields in new[] { 3, 500 })
        {
            using var store = new CommandHarness();
            store.Run("SET", "other", "v");
            store.Run(
                [
                    "HSETEX",
                    "h",
                    "EX",
                    "10",
                    "FIELDS",
                    $"{fields}",
                    .. Enumerable.Range(0, fields).SelectMany(i => new[] { $"{i}", "v" })
                ]);

            store.Run(command);

            Assert.Equal(command[0] == "SET" ? 2 : 1, store.CountRows());
        }
    }

    [Fact]
    public void What_is_written_in_place_of_an_ended_field_stays()
    {
        using var store = new CommandHarness();
        store.Run("HSETEX", "h", "PX", "1000", "FIELDS", "1", "f", "old");
        store.Run("HSET", "h", "stays", "1");
        store.NowMs += 1000;

        store.ExecuteTransaction([["COPY", "h", "g"], ["HSET", "g", "f", "new"]]);
        store.SweepExpired();

        Assert.Equal("$3 new", store.Run("HGET", "g", "f"));
    }

    [Fact]
    public void A_hash_that_comes_after_all_its_fields_have_ended_takes_the_place_of_what_was_there()
    {
        using var store = new CommandHarness();
        store.Run("HSETEX", "h", "PX", "1000", "FIELDS", "1", "f", "old");
        var payload = store.Execute("DUMP", "h").Text.ToArray();
        store.NowMs += 1000;
        store.SweepExpired();
        store.Run("HSET", "g", "a", "1", "b", "2");

        Assert.Equal(
            ReplyKind.Status,
            store.Execute(
                "RESTORE"u8.ToArray(), "g"u8.ToArray(), "0"u8.ToArray(), payload, "REPLACE"u8.ToArray()).Kind);

        Assert.Equal(":0", store.Run("EXISTS", "g"));
        Assert.Equal(0, store.CountRows());
    }

    [Fact]
    public void Whatever_is_done_to_fields_each_has_its_own_end()
    {
        for (var seed = 1; seed <= 30; seed++)
        {
            using var store = new CommandHarness(seed);
            var random = new Random(seed);
            var expected = new SortedDictionary<string, long>(StringComparer.Ordinal); // When each ends.
            for (var i = 0; i < 200; i++)
            {
                var field = $"f{random.Next(8)}";
                var endsAtMs = store.NowMs + random.Next(1, 500);
                switch (random.Next(8))
                {
                    case 0:
                        store.Run("HSET", "h", field, "v");
                        expected[field] = long.MaxValue;
                        break;
                    case 1:
                        store.Run("HDEL", "h", field);
                        expected.Remove(field);
                        break;
                    case 2:
                        store.Run("HPERSIST", "h", "FIELDS", "1", field);
                        Change(long.MaxValue);
                        break;
                    case 3:
                        store.Run("HPEXPIREAT", "h", $"{endsAtMs}", "FIELDS", "1", field);
                        Change(endsAtMs);
                        break;
                    case 4:
                        store.Run("HSETEX", "h", "PXAT", $"{endsAtMs}", "FIELDS", "1", field, "v");
                        expected[field] = endsAtMs;
                        break;
                    case 5:
                        store.Run("COPY", "h", "i");
                        store.Run("RENAME", "i", "h");
                        break;
                    case 6:
                        store.SweepExpired();
                        break;
                    default:
                        store.NowMs += random.Next(100);
                        break;
                }

                expected.Where(end => end.Value <= store.NowMs).ToList().ForEach(end => expected.Remove(end.Key));
                var found = store.Execute("HKEYS", "h").Items!.Select(TextOf);
                Assert.Equal(
                    $"seed {seed}, step {i}: {string.Join(' ', expected.Keys)}",
                    $"seed {seed}, step {i}: {string.Join(' ', found)}");
                Assert.Equal($":{expected.Count}", store.Run("HLEN", "h"));

                void Change(long toMs)
                {
                    if (expected.ContainsKey(field))
                    {
                        expected[field] = toMs;
                    }
                }
            }

            store.Run("HDEL", "h", "f0", "f1", "f2", "f3", "f4", "f5", "f6", "f7");
            store.NowMs += 1_000;
            store.SweepExpired();
            Assert.Equal(0, store.CountRows());
        }
    }
}
