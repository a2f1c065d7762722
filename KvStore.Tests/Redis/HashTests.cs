using KvStore.Resp;

namespace KvStore.Tests.Redis;

/// <summary>Hashes do what Redis's do.</summary>
public sealed class HashTests
{
    [Fact]
    public void Fields_are_set_read_counted_and_deleted()
    {
        using var store = new CommandHarness();

        Assert.Equal(":2", store.Run("HSET", "h", "a", "1", "b", "2"));
        Assert.Equal(":1", store.Run("HSET", "h", "a", "3", "c", "4"));
        Assert.Equal("$1 3", store.Run("HGET", "h", "a"));
        Assert.Equal("*2 $1 4 $-1", store.Run("HMGET", "h", "c", "d"));
        Assert.Equal("*6 $1 a $1 3 $1 b $1 2 $1 c $1 4", store.Run("HGETALL", "h"));
        Assert.Equal(":2", store.Run("HDEL", "h", "a", "b", "d"));
        Assert.Equal(":1", store.Run("HLEN", "h"));
        Assert.Equal("+hash", store.Run("TYPE", "h"));
        Assert.Equal(":1", store.Run("HDEL", "h", "c"));
        Assert.Equal("+none", store.Run("TYPE", "h"));
        Assert.Equal(0, store.CountRows());
    }

    [Fact]
    public void A_change_costs_what_it_changes()
    {
        using var store = new CommandHarness();
        for (var i = 0; i < 1_000; i++)
        {
            store.Run("HSET", "h", $"f{i}", "v");
        }

        store.Run("HSET", "h", "f500", "w");

        Assert.Equal(2, store.Changes.Count); // The field, and what stands under the key.
    }

    [Theory]
    [InlineData("DEL", "h")]
    [InlineData("SET", "h", "v")]
    [InlineData("RENAME", "other", "h")]
    [InlineData("COPY", "other", "h", "REPLACE")]
    public void Whatever_takes_its_place_takes_its_fields_away(params string[] command)
    {
        foreach (var fields in new[] { 3, 500 })
        {
            using var store = new CommandHarness();
            store.Run("SET", "other", "v");
            store.Run(["HSET", "h", .. Enumerable.Range(0, fields).SelectMany(i => new[] { $"f{i}", "v" })]);

            store.Run(command);

            Assert.InRange(store.CountRows(), 1, 2);
            store.Run("DEL", "h");
            Assert.Equal(":1", store.Run("HSET", "h", "f1", "new"));
            Assert.Equal("*2 $2 f1 $3 new", store.Run("HGETALL", "h"));
        }
    }

    [Fact]
    public void A_hash_that_has_ended_is_none_and_another_one_begins_empty()
    {
        using var store = new CommandHarness();
        store.Run("HSET", "h", "a", "1");
        store.Run("PEXPIRE", "h", "1000");
        store.Run("HSET", "h", "b", "2"); // It keeps its end.
        store.NowMs += 1000;

        Assert.Equal("*0", store.Run("HGETALL", "h"));
        Assert.Equal(":1", store.Run("HSET", "h", "c", "3"));
        Assert.Equal(":-1", store.Run("PTTL", "h"));
        Assert.Equal("*2 $1 c $1 3", store.Run("HGETALL", "h"));
        Assert.Equal(2, store.CountRows());
    }

    [Fact]
    public void It_moves_and_copies_with_its_fields()
    {
        using var store = new CommandHarness();
        store.Run("HSET", "h", "a", "1", "b", "2");
        store.Run("RENAME", "h", "i");
        store.Run("COPY", "i", "j");
        store.Run("HSET", "i", "a", "3");

        Assert.Equal("*4 $1 a $1 3 $1 b $1 2", store.Run("HGETALL", "i"));
        Assert.Equal("*4 $1 a $1 1 $1 b $1 2", store.Run("HGETALL", "j"));
        Assert.Equal("*0", store.Run("HGETALL", "h"));
        Assert.Equal("+OK", store.Run("RENAME", "i", "i"));
        Assert.Equal(":2", store.Run("HLEN", "i"));
    }

    [Fact]
    public void Other_kinds_of_values_are_refused()
    {
        using var store = new CommandHarness();
        store.Run("SET", "s", "v");
        store.Run("HSET", "h", "a", "1");

        Assert.StartsWith("-WRONGTYPE", store.Run("HGET", "s", "a"));
        Assert.StartsWith("-WRONGTYPE", store.Run("GET", "h"));
        Assert.StartsWith("-WRONGTYPE", store.Run("INCR", "h"));
        Assert.StartsWith("-WRONGTYPE", store.Run("SET", "h", "v", "GET"));
        Assert.Equal("*2 $1 v $-1", store.Run("MGET", "s", "h"));
    }

    [Fact]
    public void A_scan_finds_every_field_once_whatever_it_is_told_to_count()
    {
        using var store = new CommandHarness();
        var fields = Enumerable.Range(0, 100).Select(i => $"f{i:00}").ToList();
        fields.ForEach(field => store.Run("HSET", "h", field, "v"));
        var found = new List<string>();
        var cursor = "0";
        do
        {
            var reply = store.Execute("HSCAN", "h", cursor, "COUNT", "7");
            cursor = TextOf(reply.Items![0]);
            found.AddRange(reply.Items[1].Items!.Where((_, i) => i % 2 == 0).Select(TextOf));
        }
        while (cursor != "0");

        Assert.Equal(fields, found);
    }

    internal static string TextOf(Reply reply) => System.Text.Encoding.UTF8.GetString(reply.Text.Span);
}
