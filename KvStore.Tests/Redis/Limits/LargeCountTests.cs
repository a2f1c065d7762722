using Google.Protobuf;
using KvStore.Commands;
using KvStore.Node.Redis;
using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Tests.Redis;

/// <summary>Tests that only bytes limit how many elements a data command handles.</summary>
public sealed class LargeCountTests : IDisposable
{
    private const string ReadsTooMuch = "-ERR the command reads too much";

    private readonly CommandHarness _store = new(cacheBytes: NodeStore.DefaultCacheBytes);

    public void Dispose() => _store.Dispose();

    [Fact]
    public void A_consumer_receives_and_claims_as_many_entries_as_it_asks_for()
    {
        const int Count = 10_001;
        CreateStream(Count);

        Assert.Equal(Count, ReadGroup("STREAMS", "s", ">"));
        Assert.Equal(Count, ReadGroup("STREAMS", "s", "0"));
        var claimed = _store.Execute("XAUTOCLAIM", "s", "g", "other", "0", "0", "COUNT", "20000", "JUSTID");
        Assert.Equal(Count, claimed.Items![1].ItemCount);
        Assert.Equal(Count, ReadGroup("CLAIM", "0", "STREAMS", "s", ">"));
    }

    [Theory]
    [InlineData("XNACK s g FAIL IDS 1 33000")]
    [InlineData("XTRIM s MINID 33000")]
    public void A_read_with_CLAIM_finds_the_longest_idle_entry_among_any_number_of_pending_ones(string setup)
    {
        CreateStream(count: 40_000);
        ReadGroup("STREAMS", "s", ">");
        _store.Run(setup.Split(' '));

        var reply = ExecuteWithLimit(3 << 20, "XREADGROUP GROUP g d COUNT 1 CLAIM 0 STREAMS s >".Split(' '));

        Assert.Equal("33000-0", Assert.Single(reply.Items![1].Items!).Items![0].ToText());
    }

    [Fact]
    public void A_backlog_that_exceeds_one_reply_is_delivered_in_several()
    {
        CreateStream(count: 90, valueBytes: 1 << 20);

        var firstCount = ReadGroup("STREAMS", "s", ">");

        Assert.InRange(firstCount, 70, 89);
        Assert.Equal(90 - firstCount, ReadGroup("STREAMS", "s", ">"));
    }

    [Theory]
    [InlineData("MAXLEN", "2")]
    [InlineData("MINID", "100002")]
    public void An_exact_trim_removes_everything_at_once_and_keeps_the_groups(string strategy, string threshold)
    {
        CreateStream(count: 100_003);
        ReadGroup("COUNT", "2", "STREAMS", "s", ">");

        Assert.Equal(":100001", _store.Run("XTRIM", "s", strategy, threshold));

        Assert.InRange(_store.Changes.Count, 1, 20);
        _store.Reopen();
        Assert.Equal(":2", _store.Run("XLEN", "s"));
        Assert.Equal(
            "*2 *2 $8 100002-0 *2 $1 f $1 v *2 $8 100003-0 *2 $1 f $1 v", _store.Run("XRANGE", "s", "-", "+"));
        Assert.Equal("*4 :2 $3 1-0 $3 2-0 *1 *2 $1 c $1 2", _store.Run("XPENDING", "s", "g"));
        Assert.InRange(_store.CountRows(), 1, 20);
    }

    [Theory]
    [InlineData("KEEPREF", 1_500, 1_500, 1_500)]
    [InlineData("KEEPREF", 3_000, 1_750, 2_999)]
    [InlineData("DELREF", 3_000, 250, 2_999)]
    public void A_trim_deletes_as_much_as_fits_into_its_transaction(string policy, int excess, int min, int max)
    {
        CreateStream(count: 7_500);
        ReadGroup("STREAMS", "s", ">");

        var removed = ExecuteWithLimit(1 << 18, "XTRIM", "s", "MAXLEN", $"{7_500 - excess}", policy).Number;

        Assert.InRange(removed, min, max);
        Assert.Equal($":{7_500 - removed}", _store.Run("XLEN", "s"));
    }

    [Fact]
    public void A_trim_stops_before_long_names_of_consumers_make_it_write_too_much()
    {
        CreateStream(count: 4_000);
        _store.Run("XREADGROUP", "GROUP", "g", new string('c', 1_000), "STREAMS", "s", ">");

        Assert.InRange(ExecuteWithLimit(1 << 20, "XTRIM", "s", "MAXLEN", "0", "DELREF").Number, 500, 1_000);
    }

    [Fact]
    public void The_header_of_a_library_is_not_split_into_any_number_of_words()
    {
        var reply = _store.Run("FUNCTION", "LOAD", $"#!lua{string.Concat(Enumerable.Repeat(" a", 40_000))}");

        Assert.Equal("-ERR Invalid library metadata: its line is longer than 65536 bytes", reply);
    }

    [Fact]
    public void A_trim_reaches_an_acknowledged_entry_behind_any_number_of_pending_ones()
    {
        CreateStream(count: 11_000);
        ReadGroup("STREAMS", "s", ">");
        _store.Run("XACK", "s", "g", "11000-0");

        Assert.Equal(1, ExecuteWithLimit(1 << 18, "XTRIM", "s", "MAXLEN", "0", "ACKED").Number);
    }

    [Fact]
    public void A_page_of_a_scan_ends_before_it_exceeds_the_size_limit()
    {
        _store.Run(["HSET", "h", .. Enumerable.Range(0, 200).Select(i => $"{i}{new string('x', 10_000)}")]);

        var page = ExecuteWithLimit(1 << 20, "HSCAN", "h", "0", "COUNT", "1000").Items!;

        Assert.NotEqual("0", page[0].ToText());
        Assert.InRange(page[1].ItemCount, 2, 100);
    }

    [Fact]
    public void An_approximate_trim_has_the_default_limit_of_Redis()
    {
        CreateStream(count: 21_000);
        Assert.Equal(":10000", _store.Run("XTRIM", "s", "MAXLEN", "~", "0"));
        Assert.Equal(":11000", _store.Run("XTRIM", "s", "MAXLEN", "~", "0", "LIMIT", "0"));
    }

    [Fact]
    public void A_trim_does_not_rewrite_large_entries()
    {
        CreateStream(count: 2_000);
        _store.Run("XADD", "s", "*", "f", new string('v', 1 << 20));

        Assert.Equal(":2000", _store.Run("XTRIM", "s", "MAXLEN", "1"));

        Assert.InRange(_store.EntryBytes, 1, 1 << 19);
    }

    [Fact]
    public void Destroying_a_large_group_of_a_short_stream_writes_little_and_keeps_the_other_groups()
    {
        CreateStream(count: 2_000);
        foreach (var group in (string[])["f", "gg"])
        {
            _store.Run("XGROUP", "CREATE", "s", group, "0");
            _store.Run("XREADGROUP", "GROUP", group, "c", "COUNT", "1", "CLAIM", "0", "STREAMS", "s", ">");
        }

        ReadGroup("CLAIM", "0", "STREAMS", "s", ">");
        _store.Run("XTRIM", "s", "MAXLEN", "1");

        Assert.Equal(":1", _store.Run("XGROUP", "DESTROY", "s", "g"));

        Assert.InRange(_store.Changes.Count, 1, 20);
        Assert.Equal(":1", _store.Run("XLEN", "s"));
        Assert.Equal("*4 :1 $3 1-0 $3 1-0 *1 *2 $1 c $1 1", _store.Run("XPENDING", "s", "f"));
        Assert.Equal("*4 :1 $3 1-0 $3 1-0 *1 *2 $1 c $1 1", _store.Run("XPENDING", "s", "gg"));
        _store.Run("XGROUP", "CREATE", "s", "g", "0");
        Assert.Equal("*4 :0 $-1 $-1 *-1", _store.Run("XPENDING", "s", "g"));
        Assert.Equal("*0", _store.Run("XINFO", "CONSUMERS", "s", "g"));
    }

    [Fact]
    public void Groups_consumers_and_producers_can_have_long_names()
    {
        var name = new string('n', ushort.MaxValue);
        var id = _store.Run("XADD", "s", "IDMP", name, name, "*", "f", "v");
        Assert.StartsWith("$", id);
        Assert.Equal(id, _store.Run("XADD", "s", "IDMP", name, name, "*", "f", "v"));
        Assert.Equal("+OK", _store.Run("XGROUP", "CREATE", "s", name, "0"));
        Assert.StartsWith("*1", _store.Run("XREADGROUP", "GROUP", name, name, "STREAMS", "s", ">"));

        var payload = _store.Execute("DUMP", "s").Text.ToArray();
        Assert.Equal("OK", _store.Execute("RESTORE"u8.ToArray(), "t"u8.ToArray(), "0"u8.ToArray(), payload).ToText());
        Assert.Equal(":1", _store.Run("XGROUP", "DELCONSUMER", "t", name, name));
        Assert.EndsWith("65536 bytes, and the limit is 65535", _store.Run("XGROUP", "CREATE", "s", $"{name}n", "0"));
    }

    [Theory]
    [InlineData("SADD k a", "SRANDMEMBER")]
    [InlineData("HSET k a 1", "HRANDFIELD")]
    [InlineData("ZADD k 1 a", "ZRANDMEMBER")]
    public void Samples_count_toward_the_read_limit(string setup, string command)
    {
        _store.Run(setup.Split(' '));
        Assert.Equal(100_001, _store.Execute(command, "k", "-100001").ItemCount);
        Assert.StartsWith(ReadsTooMuch, _store.Run(command, "k", "-1000000000000"));
        Assert.StartsWith("-ERR value is out of range", _store.Run(command, "k", $"{long.MinValue}"));
    }

    [Theory]
    [InlineData("XRANGE s - +")]
    [InlineData("XREAD STREAMS s 0")]
    [InlineData("XREADGROUP GROUP g c STREAMS s >")]
    [InlineData("XCLAIM s g c 0 1-0 FORCE")]
    public void The_fields_of_a_stream_entry_count_toward_the_read_limit(string command)
    {
        const int ItemCount = 2_000;
        const long OverheadBytes = ItemCount * ExecutionBudget.ElementOverheadBytes;
        _store.Run(["XADD", "s", "1-0", .. Enumerable.Repeat("a", ItemCount)]);
        _store.Run("XGROUP", "CREATE", "s", "g", "0");

        _store.Run(command.Split(' '));

        Assert.InRange(ExecutionBudget.MinLimitBytes - _store.RemainingReadBytes, OverheadBytes, 2 * OverheadBytes);
    }

    [Fact]
    public void An_entry_with_any_number_of_fields_is_delivered_whole()
    {
        _store.Run(["XADD", "s", "1-0", .. Enumerable.Repeat("a", 20_000)]);
        _store.Run("XGROUP", "CREATE", "s", "g", "0");

        var entries = ExecuteWithLimit(1 << 20, "XREADGROUP", "GROUP", "g", "c", "STREAMS", "s", ">").Items![1];

        Assert.Equal(20_000, entries.Items![0].Items![1].ItemCount);
    }

    [Theory]
    [InlineData("XIDMPRECORD s @ i 1-0")]
    [InlineData("XIDMPRECORD s p @ 1-0")]
    [InlineData("FUNCTION LOAD \"#!lua name=x\nredis.register_function('@', function() end)\"")]
    public void A_name_that_becomes_part_of_a_row_key_is_limited(string command)
    {
        CreateStream(count: 1);

        var reply = _store.Run(RedisClient.SplitArguments(command.Replace("@", new string('n', 65_536))));

        Assert.EndsWith("is too long: 65536 bytes, and the limit is 65535", reply);
    }

    [Fact]
    public void The_header_of_a_script_is_not_split_into_any_number_of_words()
    {
        var reply = _store.Run("EVAL", $"#!lua{string.Concat(Enumerable.Repeat(" a", 40_000))}\nreturn 1", "0");

        Assert.Equal("-ERR Invalid script shebang: its line is longer than 65536 bytes", reply);
    }

    [Fact]
    public void The_lookups_of_SORT_count_toward_the_read_limit()
    {
        _store.Run(["RPUSH", "l", .. Enumerable.Repeat("1", 4_000)]);
        string[] sort = ["SORT", "l", .. Enumerable.Repeat<string[]>(["GET", "#"], 1_000).SelectMany(get => get)];

        Assert.StartsWith(ReadsTooMuch, _store.Run(sort));
        Assert.Equal(1_000, _store.Execute([.. sort, "LIMIT", "0", "1"]).ItemCount);
    }

    [Fact]
    public void LCS_compares_strings_of_several_kilobytes()
    {
        _store.Run("SET", "a", string.Concat(Enumerable.Repeat("ab", 2_100)));
        _store.Run("SET", "b", string.Concat(Enumerable.Repeat("bc", 2_100)));
        Assert.Equal(":2100", _store.Run("LCS", "a", "b", "LEN"));
    }

    [Fact]
    public void A_library_can_have_thousands_of_functions()
    {
        const string Source = """
            #!lua name=many
            for i = 1, 3000 do redis.register_function('f' .. i, function() return i end) end
            """;
        Assert.Equal("$4 many", _store.Run("FUNCTION", "LOAD", Source));
        Assert.Equal(":3000", _store.Run("FCALL", "f3000", "0"));
    }

    [Fact]
    public void Loading_a_library_does_not_read_the_functions_of_the_others()
    {
        const string Register = "redis.register_function('F' .. i, function() end)";
        _store.Run("FUNCTION", "LOAD", $"#!lua name=many\nfor i = 1, 3000 do {Register} end");

        Assert.Equal("$3 one", _store.Run("FUNCTION", "LOAD", $"#!lua name=one\nlocal i = 0 {Register}"));

        Assert.InRange(_store.RowsRead, 1, 10);
        var duplicate = _store.Run("FUNCTION", "LOAD", $"#!lua name=other\nlocal i = 7 {Register}");
        Assert.Equal("-ERR Function F7 already exists", duplicate);
    }

    [Fact]
    public void A_refusal_for_size_is_invalid_once_the_key_has_been_deleted()
    {
        _store.Run("SET", "k", "too long");
        var txn = _store.BeginTransaction();
        var request = Arguments.Create([.. ((string[])["GETSET", "k", "v"]).Select(Encoding.UTF8.GetBytes)]);

        var reply = HandlerLimits.Run(RunWithOneByteLeft, txn, request);
        txn.CreateEntry();
        Assert.StartsWith(ReadsTooMuch, CommandHarness.Format(reply));
        Assert.Null(txn.Entry);
        Assert.True(txn.Validate(_store.NowMs));

        _store.Run("DEL", "k");
        Assert.False(txn.Validate(_store.NowMs));

        static Reply RunWithOneByteLeft(Transaction txn, Arguments request)
        {
            txn.Budget.RemainingReadBytes = 1;
            return ((DataCommand)UnrestrictedCaller.Resolve(request)).Handler(txn, request);
        }
    }

    private Reply ExecuteWithLimit(int limitBytes, params string[] arguments)
    {
        var request = Arguments.Create([.. arguments.Select(Encoding.UTF8.GetBytes)]);
        Reply reply = default;
        _store.Write(txn =>
        {
            txn.Budget.RemainingReadBytes = txn.Budget.LimitBytes = limitBytes;
            reply = ((DataCommand)UnrestrictedCaller.Resolve(request)).Handler(txn, request);
            Assert.False(txn.Budget.IsTooLarge);
        });
        return reply;
    }

    private long ReadGroup(params string[] options) =>
        _store.Execute(["XREADGROUP", "GROUP", "g", "c", .. options]).Items![1].ItemCount;

    // The stream "s" gets the IDs from 1-0 to count-0, and the group "g".
    private void CreateStream(int count, int valueBytes = 1)
    {
        var value = ByteString.CopyFromUtf8(new string('v', valueBytes));
        var field = ByteString.CopyFromUtf8("f");
        var entry = new StreamEntry { FieldsAndValues = { field, value } }.ToByteArray();
        _store.Write(txn =>
        {
            var stream = RedisStream.FindOrCreate(txn, "s"u8.ToArray());
            for (var ms = 1UL; ms <= (ulong)count; ms++)
            {
                stream.Add(new StreamId(ms, 0), entry);
            }
        });
        _store.Run("XGROUP", "CREATE", "s", "g", "0");
    }
}
