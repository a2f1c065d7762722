using KvStore.Storage;

namespace KvStore.Tests.Redis;

/// <summary>How a list is stored, and how many rows its commands read and write.</summary>
public sealed class ListTests
{
    [Fact]
    public void A_push_or_pop_logs_one_element_and_the_last_pop_deletes_the_key()
    {
        using var store = new CommandHarness();
        store.Run(["RPUSH", "l", .. Enumerable.Range(0, 1_000).Select(i => $"{i}")]);

        Assert.Equal(":1001", store.Run("LPUSH", "l", "first"));
        Assert.Equal(2, store.Changes.Count); // The element, and the metadata.
        Assert.InRange(store.RowsRead, 1, 2); // Only the key.
        Assert.Equal("$3 999", store.Run("RPOP", "l"));
        Assert.Equal(2, store.Changes.Count);
        Assert.Equal("$1 4", store.Run("LINDEX", "l", "5"));
        Assert.Equal(2, store.RowsRead); // The index maps directly to a row, without a scan.
        Assert.Equal("+OK", store.Run("LTRIM", "l", "-1", "-1"));
        Assert.Equal("$3 998", store.Run("LPOP", "l"));
        Assert.Equal("+none", store.Run("TYPE", "l"));
        Assert.Equal(0, store.CountRows());
    }

    [Fact]
    public void Repeated_insertions_at_one_pivot_never_run_out_of_positions()
    {
        foreach (var (pivot, side) in new[] { ("b", "BEFORE"), ("b", "AFTER"), ("y", "BEFORE"), ("y", "AFTER") })
        {
            using var store = new CommandHarness();
            var expected = new List<string> { "a", "b", "c", "x", "y", "z" };
            store.Run(["RPUSH", "l", .. expected]);
            for (var i = 0; i < 100; i++)
            {
                store.Run("LINSERT", "l", side, pivot, $"{i}");
                expected.Insert(expected.IndexOf(pivot) + (side == "AFTER" ? 1 : 0), $"{i}");
            }

            Assert.Equal(ToArrayReply(expected), store.Run("LRANGE", "l", "0", "-1"));
            Assert.Equal(expected.Count + 1, store.CountRows());
        }
    }

    [Theory]
    [InlineData("BEFORE")]
    [InlineData("AFTER")]
    public void Insertions_at_one_pivot_move_only_nearby_elements(string side)
    {
        const int Insertions = 500;
        using var store = new CommandHarness(cacheBytes: NodeStore.DefaultCacheBytes);
        var expected = Enumerable.Range(0, 2_000).Select(Format).ToList();
        store.Run(["RPUSH", "l", .. expected]);
        var writtenRows = 0;
        for (var i = 0; i < Insertions; i++)
        {
            store.Run("LINSERT", "l", side, "1000", $"new{i}");
            writtenRows += store.Changes.Count;
            expected.Insert(expected.IndexOf("1000") + (side == "AFTER" ? 1 : 0), $"new{i}");
        }

        Assert.Equal(expected, store.Execute("LRANGE", "l", "0", "-1").AsStrings());
        Assert.InRange(writtenRows, 2 * Insertions, 30 * Insertions);
    }

    [Theory]
    [InlineData("a", false)]
    [InlineData("b", true)]
    [InlineData("d", false)]
    [InlineData("missing", false)]
    public void Only_a_removal_from_the_middle_makes_a_list_sparse(string removed, bool isSparse)
    {
        using var store = new CommandHarness();
        store.Run("RPUSH", "l", "a", "b", "c", "d");

        store.Run("LREM", "l", "0", removed);
        store.Run("RPUSH", "l", "e");

        var metadata = store.Changes.Single(row => row.Type == DataType.List).Value.Span;
        Assert.Equal(isSparse, CollectionMetadata.Parser.ParseFrom(metadata).IsSparse);
    }

    [Fact]
    public void Random_operations_match_an_in_memory_model()
    {
        using var store = new CommandHarness();
        var random = new Random(7);
        var model = new List<string>();
        for (var step = 0; step < 3_000; step++)
        {
            var value = $"{random.Next(9)}";
            var otherValue = $"{random.Next(9)}";
            var index = random.Next(model.Count + 1);
            switch (random.Next(12))
            {
                case < 3:
                    store.Run("RPUSH", "l", value, otherValue);
                    model.AddRange([value, otherValue]);
                    break;
                case 3:
                    store.Run("LPUSH", "l", value);
                    model.Insert(0, value);
                    break;
                case 4 or 5 when model.Count > 0:
                    Assert.Equal($"$1 {model[0]}", store.Run("LPOP", "l"));
                    model.RemoveAt(0);
                    break;
                case 6 when model.Count > 0:
                    Assert.Equal($"$1 {model[^1]}", store.Run("RPOPLPUSH", "l", "l"));
                    model.Insert(0, model[^1]);
                    model.RemoveAt(model.Count - 1);
                    break;
                case 7 when model.Contains(otherValue):
                    Assert.Equal($":{model.Count + 1}", store.Run("LINSERT", "l", "BEFORE", otherValue, value));
                    model.Insert(model.IndexOf(otherValue), value);
                    break;
                case 8:
                    Assert.Equal(model.Remove(value) ? ":1" : ":0", store.Run("LREM", "l", "1", value));
                    break;
                case 9 when index < model.Count:
                    store.Run("LSET", "l", Format(index - model.Count), value);
                    model[index] = value;
                    break;
                case 10 when random.Next(10) == 0:
                    var kept = random.Next(model.Count + 1);
                    store.Run("LTRIM", "l", Format(index), Format(index + kept - 1));
                    model = [.. model.Skip(index).Take(kept)];
                    break;
                case 11 when model.Count > 0:
                    var count = random.Next(1, 5);
                    var popped = Enumerable.Reverse(model).Take(count);
                    Assert.Equal(ToArrayReply(popped), store.Run("RPOP", "l", Format(count)));
                    model = [.. model.SkipLast(count)];
                    break;
            }

            Assert.Equal(index < model.Count ? $"$1 {model[index]}" : "$-1", store.Run("LINDEX", "l", Format(index)));
            Assert.Equal(
                ToArrayReply(model.Skip(index).Take(5)), store.Run("LRANGE", "l", Format(index), Format(index + 4)));
        }

        Assert.Equal(ToArrayReply(model), store.Run("LRANGE", "l", "0", "-1"));
        Assert.Equal(model.Count + (model.Count > 0 ? 1 : 0), store.CountRows());
    }

    [Fact]
    public void Trimming_and_rotating_a_list_keep_its_TTL()
    {
        using var store = new CommandHarness();
        store.Run(["RPUSH", "l", .. Enumerable.Range(0, 300).Select(i => $"{i}")]);
        store.Run("PEXPIRE", "l", "1000");

        store.Run("LTRIM", "l", "100", "100");
        store.Run("RPOPLPUSH", "l", "l");

        Assert.Equal(":1000", store.Run("PTTL", "l"));
        Assert.Equal("*1 $3 100", store.Run("LRANGE", "l", "0", "-1"));
    }

    [Fact]
    [Trait(Speed.Trait, Speed.Medium)]
    public void A_pop_whose_reply_exceeds_the_size_limit_removes_nothing()
    {
        using var store = new CommandHarness();
        var value = new string('x', 1 << 20);
        for (var i = 0; i < 145; i++)
        {
            store.Run("RPUSH", "l", value);
        }

        foreach (var command in (string[][])[["LPOP", "l", "145"], ["LMPOP", "1", "l", "LEFT", "COUNT", "145"]])
        {
            Assert.StartsWith("-ERR the command reads too much", store.Run(command), StringComparison.Ordinal);
        }

        Assert.Equal(":145", store.Run("LLEN", "l"));
    }

    private static string Format(int number) => number.ToString(CultureInfo.InvariantCulture);

    private static string ToArrayReply(IEnumerable<string> values) =>
        $"*{values.Count()}{string.Concat(values.Select(value => $" ${value.Length} {value}"))}";
}
