namespace KvStore.Tests.Redis;

/// <summary>Lists do what Redis's do, and a change costs what it changes.</summary>
public sealed class ListTests
{
    [Fact]
    public void A_push_or_a_pop_changes_one_element_and_the_last_one_takes_the_key_along()
    {
        using var store = new CommandHarness();
        store.Run(["RPUSH", "l", .. Enumerable.Range(0, 1_000).Select(i => $"{i}")]);

        Assert.Equal(":1001", store.Run("LPUSH", "l", "first"));
        Assert.Equal(2, store.Changes.Count); // The element, and what stands under the key.
        Assert.Equal(0, store.Steps);
        Assert.Equal("$3 999", store.Run("RPOP", "l"));
        Assert.Equal(2, store.Changes.Count);
        Assert.Equal("$1 4", store.Run("LINDEX", "l", "5"));
        Assert.Equal(0, store.Steps); // Nothing is searched.
        Assert.Equal("+OK", store.Run("LTRIM", "l", "-1", "-1"));
        Assert.Equal("$3 998", store.Run("LPOP", "l"));
        Assert.Equal("+none", store.Run("TYPE", "l"));
        Assert.Equal(0, store.CountRows());
    }

    [Fact]
    public void Insertions_in_one_spot_find_room_for_ever()
    {
        foreach (var (pivot, where) in new[] { ("b", "BEFORE"), ("b", "AFTER"), ("y", "BEFORE"), ("y", "AFTER") })
        {
            using var store = new CommandHarness();
            var expected = new List<string> { "a", "b", "c", "x", "y", "z" };
            store.Run(["RPUSH", "l", .. expected]);
            for (var i = 0; i < 100; i++)
            {
                store.Run("LINSERT", "l", where, pivot, $"{i}");
                expected.Insert(expected.IndexOf(pivot) + (where == "AFTER" ? 1 : 0), $"{i}");
            }

            Assert.Equal(Encode(expected), store.Run("LRANGE", "l", "0", "-1"));
            Assert.Equal(expected.Count + 1, store.CountRows());
        }
    }

    [Fact]
    public void Whatever_is_done_to_it_a_list_is_what_a_plain_one_would_be()
    {
        using var store = new CommandHarness();
        var random = new Random(7);
        var plain = new List<string>();
        for (var round = 0; round < 3_000; round++)
        {
            var value = $"{random.Next(9)}";
            var other = $"{random.Next(9)}";
            var index = random.Next(plain.Count + 1);
            switch (random.Next(12))
            {
                case < 3:
                    store.Run("RPUSH", "l", value, other);
                    plain.AddRange([value, other]);
                    break;
                case 3:
                    store.Run("LPUSH", "l", value);
                    plain.Insert(0, value);
                    break;
                case 4 or 5 when plain.Count > 0:
                    Assert.Equal($"$1 {plain[0]}", store.Run("LPOP", "l"));
                    plain.RemoveAt(0);
                    break;
                case 6 when plain.Count > 0:
                    Assert.Equal($"$1 {plain[^1]}", store.Run("RPOPLPUSH", "l", "l"));
                    plain.Insert(0, plain[^1]);
                    plain.RemoveAt(plain.Count - 1);
                    break;
                case 7 when plain.Contains(other):
                    Assert.Equal($":{plain.Count + 1}", store.Run("LINSERT", "l", "BEFORE", other, value));
                    plain.Insert(plain.IndexOf(other), value);
                    break;
                case 8:
                    Assert.Equal(plain.Remove(value) ? ":1" : ":0", store.Run("LREM", "l", "1", value));
                    break;
                case 9 when index < plain.Count:
                    store.Run("LSET", "l", Text(index - plain.Count), value);
                    plain[index] = value;
                    break;
                case 10 when random.Next(10) == 0:
                    var kept = random.Next(plain.Count + 1);
                    store.Run("LTRIM", "l", Text(index), Text(index + kept - 1));
                    plain = [.. plain.Skip(index).Take(kept)];
                    break;
                case 11 when plain.Count > 0:
                    var count = random.Next(1, 5);
                    Assert.Equal(
                        Encode(plain.AsEnumerable().Reverse().Take(count)), store.Run("RPOP", "l", Text(count)));
                    plain = [.. plain.SkipLast(count)];
                    break;
            }

            Assert.Equal(index < plain.Count ? $"$1 {plain[index]}" : "$-1", store.Run("LINDEX", "l", Text(index)));
            Assert.Equal(Encode(plain.Skip(index).Take(5)), store.Run("LRANGE", "l", Text(index), Text(index + 4)));
        }

        Assert.Equal(Encode(plain), store.Run("LRANGE", "l", "0", "-1"));
        Assert.Equal(plain.Count + (plain.Count > 0 ? 1 : 0), store.CountRows());
    }

    [Fact]
    public void A_list_keeps_its_end_whatever_becomes_of_its_elements()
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
    public void A_pop_whose_reply_would_be_too_long_takes_nothing()
    {
        using var store = new CommandHarness();
        var value = new string('x', 1 << 20);
        for (var i = 0; i < 65; i++)
        {
            store.Run("RPUSH", "l", value);
        }

        foreach (var command in (string[][])[["LPOP", "l", "65"], ["LMPOP", "1", "l", "LEFT", "COUNT", "65"]])
        {
            Assert.StartsWith("-ERR the reply would have more than", store.Run(command), StringComparison.Ordinal);
        }

        Assert.Equal(":65", store.Run("LLEN", "l"));
    }

    private static string Text(int number) => number.ToString(CultureInfo.InvariantCulture);

    private static string Encode(IEnumerable<string> values) =>
        $"*{values.Count()}{string.Concat(values.Select(value => $" ${value.Length} {value}"))}";
}
