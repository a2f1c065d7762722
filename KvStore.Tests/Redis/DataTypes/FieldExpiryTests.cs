using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Tests.Redis;

/// <summary>Hash fields expire on time and leave no rows behind.</summary>
public sealed class FieldExpiryTests
{
    [Fact]
    public void An_expired_field_is_invisible_to_every_command()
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
    public void A_hash_whose_fields_have_all_expired_is_deleted_with_all_its_rows()
    {
        using var store = new CommandHarness();
        store.Run("HSETEX", "h", "PX", "1000", "FIELDS", "2", "a", "1", "b", "2");
        store.Run("HSETEX", "h", "PX", "2000", "FIELDS", "1", "c", "3");
        store.NowMs += 1000;
        store.SweepExpired();
        Assert.Equal("*2 $1 c $1 3", store.Run("HGETALL", "h"));
        Assert.Equal(3, store.CountRows()); // The metadata, the field, and the field's expiry index row.

        store.NowMs += 1000;
        store.SweepExpired();

        Assert.Equal(":0", store.Run("EXISTS", "h"));
        Assert.Equal(0, store.CountRows());
    }

    [Fact]
    public void A_hash_whose_fields_have_all_expired_is_missing_before_the_sweep_and_passes_on_no_TTL()
    {
        using var store = new CommandHarness();
        store.Run("HSET", "h", "old", "1");
        store.Run("EXPIRE", "h", "60");
        store.Run("HPEXPIRE", "h", "50", "FIELDS", "1", "old");
        store.NowMs += 300;

        Assert.Equal(":0", store.Run("EXISTS", "h"));
        Assert.Equal(":1", store.Run("HSET", "h", "new", "1"));
        Assert.Equal(":-1", store.Run("TTL", "h"));
        Assert.Equal(2, store.CountRows());
    }

    [Theory]
    [InlineData(1)]
    [InlineData(500)]
    public void Deleting_the_last_live_field_deletes_the_key_with_its_expired_fields(int expiredCount)
    {
        using var store = new CommandHarness();
        var fieldsAndValues = Enumerable.Range(0, expiredCount).SelectMany(i => new[] { $"{i}", "v" });
        store.Run(["HSETEX", "h", "PX", "10", "FIELDS", $"{expiredCount}", .. fieldsAndValues]);
        store.Run("HSET", "h", "live", "1");
        store.NowMs += 10;

        Assert.Equal(":1", store.Run("HDEL", "h", "live", "0"));

        Assert.Equal(0, store.CountRows());
    }

    [Theory]
    [InlineData("HPERSIST h FIELDS 1 a")]
    [InlineData("HEXPIRE h 60 FIELDS 1 a")]
    [InlineData("HSET h a 3")]
    [InlineData("HDEL h a")]
    public void The_sweep_does_not_rewrite_a_hash_whose_earliest_TTL_was_removed(string command)
    {
        using var store = new CommandHarness();
        store.Run("HSETEX", "h", "PX", "10", "FIELDS", "1", "a", "1");
        store.Run("HSETEX", "h", "PX", "20", "FIELDS", "1", "b", "2");

        store.Run(command.Split(' '));

        var metadata = store.Changes.Single(row => row.Type == DataType.Hash).Value.Span;
        Assert.Equal(store.NowMs + 20, CollectionMetadata.Parser.ParseFrom(metadata).NextFieldExpiryMs);
    }

    [Fact]
    [Trait(Speed.Trait, Speed.Medium)]
    public void Replies_do_not_depend_on_whether_the_sweep_has_run()
    {
        for (var seed = 1; seed <= 12; seed++)
        {
            using var swept = new CommandHarness(seed);
            using var neverSwept = new CommandHarness(seed + 1);
            var random = new Random(seed);
            for (var step = 0; step < 600; step++)
            {
                swept.NowMs += random.Next(8);
                neverSwept.NowMs = swept.NowMs;
                swept.SweepExpired();

                var lines = Enumerable.Range(0, random.Next(1, 4)).Select(_ => CreateRandomCommand(random)).ToList();
                var commands = lines.ConvertAll(line => line.Split(' '));
                var context = $"seed {seed}, step {step}: {string.Join("; ", lines)}";
                Assert.Equal(
                    $"{context} → {Describe(swept.ExecuteTransaction(commands))}",
                    $"{context} → {Describe(neverSwept.ExecuteTransaction(commands))}");
            }

            neverSwept.SweepExpired();
            swept.SweepExpired();
            Assert.Equal(swept.CountRows(), neverSwept.CountRows());
        }

        static string Describe(Reply reply) => reply.Items is { } items
            ? $"[{string.Join(' ', items.Select(Describe))}]"
            : $"{reply.Kind}:{reply.Number}:{reply.ToText()}";
    }

    [Fact]
    public void Many_fields_that_expire_together_are_deleted_in_batches()
    {
        using var store = new CommandHarness();
        foreach (var chunk in Enumerable.Range(0, 9_000).Chunk(1_000))
        {
            var fieldsAndValues = chunk.SelectMany(i => new[] { $"f{i}", "v" });
            store.Run(["HSETEX", "h", "PX", "1000", "FIELDS", "1000", .. fieldsAndValues]);
        }

        store.Run("HSET", "h", "persistent", "1");
        store.NowMs += 1000;

        var sweeps = 1;
        while (store.SweepExpired())
        {
            sweeps++;
            Assert.Equal(":1", store.Run("HLEN", "h"));
        }

        Assert.Equal(5, sweeps);
        Assert.Equal(2, store.CountRows());
    }

    [Theory]
    [InlineData("DEL", "h")]
    [InlineData("SET", "h", "v")]
    [InlineData("RENAME", "other", "h")]
    public void Deleting_or_replacing_a_hash_deletes_its_expiry_index(params string[] command)
    {
        foreach (var fieldCount in new[] { 3, 500 })
        {
            using var store = new CommandHarness();
            store.Run("SET", "other", "v");
            var fieldsAndValues = Enumerable.Range(0, fieldCount).SelectMany(i => new[] { $"{i}", "v" });
            store.Run(["HSETEX", "h", "EX", "10", "FIELDS", $"{fieldCount}", .. fieldsAndValues]);

            store.Run(command);

            Assert.Equal(command[0] == "SET" ? 2 : 1, store.CountRows());
        }
    }

    [Fact]
    public void A_value_that_overwrites_an_expired_field_survives_the_sweep()
    {
        using var store = new CommandHarness();
        store.Run("HSETEX", "h", "PX", "1000", "FIELDS", "1", "f", "old");
        store.Run("HSET", "h", "persistent", "1");
        store.NowMs += 1000;

        store.ExecuteTransaction([["COPY", "h", "g"], ["HSET", "g", "f", "new"]]);
        store.SweepExpired();

        Assert.Equal("$3 new", store.Run("HGET", "g", "f"));
    }

    [Fact]
    public void Restoring_a_hash_whose_fields_have_all_expired_deletes_the_existing_key()
    {
        using var store = new CommandHarness();
        store.Run("HSETEX", "h", "PX", "1000", "FIELDS", "1", "f", "old");
        var payload = store.Execute("DUMP", "h").Text.ToArray();
        store.NowMs += 1000;
        store.SweepExpired();
        store.Run("HSET", "g", "a", "1", "b", "2");

        var reply = store.Execute([.. "RESTORE"u8], [.. "g"u8], [.. "0"u8], payload, [.. "REPLACE"u8]);

        Assert.Equal(ReplyKind.Status, reply.Kind);
        Assert.Equal(":0", store.Run("EXISTS", "g"));
        Assert.Equal(0, store.CountRows());
    }

    [Fact]
    public void Random_operations_match_an_in_memory_model()
    {
        for (var seed = 1; seed <= 30; seed++)
        {
            using var store = new CommandHarness(seed);
            var random = new Random(seed);
            var expected = new SortedDictionary<string, long>(StringComparer.Ordinal); // The expiry of each field.
            for (var i = 0; i < 200; i++)
            {
                var field = $"f{random.Next(8)}";
                var expiresAtMs = store.NowMs + random.Next(1, 500);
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
                        UpdateIfExists(long.MaxValue);
                        break;
                    case 3:
                        store.Run("HPEXPIREAT", "h", $"{expiresAtMs}", "FIELDS", "1", field);
                        UpdateIfExists(expiresAtMs);
                        break;
                    case 4:
                        store.Run("HSETEX", "h", "PXAT", $"{expiresAtMs}", "FIELDS", "1", field, "v");
                        expected[field] = expiresAtMs;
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

                foreach (var expired in expected.Keys.Where(name => expected[name] <= store.NowMs).ToList())
                {
                    expected.Remove(expired);
                }

                var actual = store.Execute("HKEYS", "h").AsStrings().Order(StringComparer.Ordinal);
                Assert.Equal(
                    $"seed {seed}, step {i}: {string.Join(' ', expected.Keys)}",
                    $"seed {seed}, step {i}: {string.Join(' ', actual)}");
                Assert.Equal($":{expected.Count}", store.Run("HLEN", "h"));

                void UpdateIfExists(long newExpiresAtMs)
                {
                    if (expected.ContainsKey(field))
                    {
                        expected[field] = newExpiresAtMs;
                    }
                }
            }

            store.Run("HDEL", "h", "f0", "f1", "f2", "f3", "f4", "f5", "f6", "f7");
            store.NowMs += 1_000;
            store.SweepExpired();
            Assert.Equal(0, store.CountRows());
        }
    }

    private static string CreateRandomCommand(Random random)
    {
        var key = $"k{random.Next(2)}";
        var otherKey = $"k{random.Next(3)}";
        var field = $"f{random.Next(4)}";
        var fields = $"FIELDS 2 {field} f{random.Next(4)}";
        var ttl = random.Next(1, 80);
        string[] writes =
        [
            $"HSETEX {key} PX {ttl} FIELDS 1 {field} 1", $"HSETEX {key} PX {ttl} FIELDS 2 f0 2 {field} 3",
            $"HSETEX {key} PX {ttl} FIELDS 1 {field} {new string('v', 70)}", $"HPEXPIRE {key} {ttl} {fields}",
            $"HSETEX {key} KEEPTTL FIELDS 1 {field} 4", $"HSETEX {key} FXX FIELDS 1 {field} 5",
            $"HSETEX {key} PXAT 1 FIELDS 1 {field} 6", $"HSET {key} {field} 7", $"HSETNX {key} {field} 8",
            $"HINCRBY {key} {field} 1", $"HINCRBYFLOAT {key} {field} 1", $"HDEL {key} {field} f0",
            $"HGETDEL {key} {fields}", $"HGETEX {key} PX {ttl} {fields}", $"HGETEX {key} PERSIST {fields}",
            $"HPEXPIRE {key} {ttl} NX {fields}", $"HPEXPIRE {key} 0 {fields}", $"HPERSIST {key} {fields}",
            $"PEXPIRE {key} {3 * ttl}", $"PERSIST {key}", $"DEL {otherKey}", $"COPY {key} {otherKey}",
            $"COPY {key} {otherKey} REPLACE", $"RENAME {key} {otherKey}", $"RENAMENX {key} {otherKey}",
            $"SET {key} v NX PX 5", $"SINTERSTORE {otherKey} {key}",
        ];
        string[] reads =
        [
            $"HGETALL {key}", $"HKEYS {key}", $"HVALS {key}", $"HLEN {key}", $"HMGET {key} {field} f0",
            $"HEXISTS {key} {field}", $"HSTRLEN {key} {field}", $"HPTTL {key} {fields}", $"HRANDFIELD {key} 9",
            $"HSCAN {key} 0", $"EXISTS {key}", $"TYPE {key}", $"PTTL {key}", $"DUMP {key}", $"GET {key}",
            $"MEMORY USAGE {key}", $"OBJECT ENCODING {key}", "DBSIZE", "KEYS *", "SCAN 0",
        ];
        return random.GetItems(random.Next(2) == 0 ? writes : reads, 1)[0];
    }
}
