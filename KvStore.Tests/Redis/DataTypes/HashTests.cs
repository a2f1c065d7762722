namespace KvStore.Tests.Redis;

/// <summary>The hash commands, and how a hash is stored.</summary>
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
    public void Updating_a_field_logs_only_that_field_and_the_metadata()
    {
        using var store = new CommandHarness();
        for (var i = 0; i < 1_000; i++)
        {
            store.Run("HSET", "h", $"f{i}", "v");
        }

        store.Run("HSET", "h", "f500", "w");

        Assert.Equal(2, store.Changes.Count);
    }

    [Theory]
    [InlineData("DEL", "h")]
    [InlineData("SET", "h", "v")]
    [InlineData("RENAME", "other", "h")]
    [InlineData("COPY", "other", "h", "REPLACE")]
    public void Deleting_or_replacing_a_hash_deletes_its_fields(params string[] command)
    {
        foreach (var fieldCount in new[] { 3, 500 })
        {
            using var store = new CommandHarness();
            store.Run("SET", "other", "v");
            store.Run(["HSET", "h", .. Enumerable.Range(0, fieldCount).SelectMany(i => new[] { $"f{i}", "v" })]);

            store.Run(command);

            Assert.InRange(store.CountRows(), 1, 2);
            store.Run("DEL", "h");
            Assert.Equal(":1", store.Run("HSET", "h", "f1", "new"));
            Assert.Equal("*2 $2 f1 $3 new", store.Run("HGETALL", "h"));
        }
    }

    [Fact]
    public void A_hash_recreated_after_expiry_starts_empty_and_without_a_TTL()
    {
        using var store = new CommandHarness();
        store.Run("HSET", "h", "a", "1");
        store.Run("PEXPIRE", "h", "1000");
        store.Run("HSET", "h", "b", "2"); // The key keeps its TTL.
        store.NowMs += 1000;

        Assert.Equal("*0", store.Run("HGETALL", "h"));
        Assert.Equal(":1", store.Run("HSET", "h", "c", "3"));
        Assert.Equal(":-1", store.Run("PTTL", "h"));
        Assert.Equal("*2 $1 c $1 3", store.Run("HGETALL", "h"));
        Assert.Equal(2, store.CountRows());
    }

    [Fact]
    public void Rename_and_copy_include_the_fields()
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
    public void Commands_for_another_data_type_fail_with_WRONGTYPE()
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
    public void A_paged_scan_returns_every_field_exactly_once()
    {
        using var store = new CommandHarness();
        var fields = Enumerable.Range(0, 600).Select(i => $"f{i:000}").ToList();
        fields.ForEach(field => store.Run("HSET", "h", field, "v"));
        var scanned = new List<string>();
        var cursor = "0";
        do
        {
            var reply = store.Execute("HSCAN", "h", cursor, "COUNT", "7");
            cursor = reply.Items![0].ToText();
            scanned.AddRange(reply.Items[1].AsStrings().Where((_, i) => i % 2 == 0));
        }
        while (cursor != "0");

        Assert.Equal(fields, scanned);
    }
}
