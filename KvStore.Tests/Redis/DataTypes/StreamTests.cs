using Google.Protobuf;
using KvStore.Storage;

namespace KvStore.Tests.Redis;

/// <summary>The stream and consumer group commands.</summary>
public sealed class StreamTests
{
    /// <summary>The subject and the text of each <see cref="ReplyTable"/>.</summary>
    public static TheoryData<string, string> ReplyTables { get; } = new()
    {
        {
            "entry IDs and ranges", """
            XADD s 0-0 a 1 → -ERR The ID specified in XADD must be greater than 0-0
            XADD s 0-* a 1 → $3 0-1
            XADD s 1-1 a 1 → $3 1-1
            XADD s 1-1 a 1 → -ERR The ID specified in XADD is equal or smaller than the target stream top item
            XADD s 0-* a 1 → -ERR The ID specified in XADD is equal or smaller than the target stream top item
            XADD s 1-* a 2 b 3 → $3 1-2
            XADD s 3 a 1 → $3 3-0
            XADD s x a 1 → -ERR Invalid stream ID specified as stream command argument
            XADD s 4-1 a → -ERR wrong number of arguments for 'xadd' command
            XADD none NOMKSTREAM 4-1 a 1 → $-1
            XLEN s → :4
            TYPE s → +stream
            XRANGE s - + → *4 *2 $3 0-1 *2 $1 a $1 1 *2 $3 1-1 *2 $1 a $1 1 *2 $3 1-2 *4 $1 a $1 2 $1 b $1 3 *2 $3 3-0
                *2 $1 a $1 1
            XRANGE s 1 1 COUNT 1 → *1 *2 $3 1-1 *2 $1 a $1 1
            XRANGE s (1-1 (3-0 → *1 *2 $3 1-2 *4 $1 a $1 2 $1 b $1 3
            XRANGE s 3 1 → *0
            XREVRANGE s 2 - COUNT 1 → *1 *2 $3 1-2 *4 $1 a $1 2 $1 b $1 3
            XRANGE s - + COUNT 0 → *-1
            XRANGE s (- + → -ERR Invalid stream ID specified as stream command argument
            XRANGE s (18446744073709551615-18446744073709551615 + → -ERR invalid start ID for the interval
            XRANGE s - (0-0 → -ERR invalid end ID for the interval
            XRANGE none - + → *0
            XADD s 18446744073709551615-18446744073709551615 a 1 → $41 18446744073709551615-18446744073709551615
            XADD s * a 1 → -ERR The stream has exhausted the last possible ID, unable to add more items
            XREAD STREAMS s 18446744073709551615-18446744073709551615 → *-1
            """
        },
        {
            "deleting and trimming", """
            XADD s 1 a 1 → $3 1-0
            XADD s 2 a 1 → $3 2-0
            XADD s 3 a 1 → $3 3-0
            XDEL s 1 9 → :1
            XDEL s x → -ERR Invalid stream ID specified as stream command argument
            XADD s MAXLEN = 2 4 a 1 → $3 4-0
            XRANGE s - + COUNT 1 → *1 *2 $3 3-0 *2 $1 a $1 1
            XADD s MAXLEN ~ 1 5 a 1 → $3 5-0
            XLEN s → :3
            XADD s MINID 5 6 a 1 → $3 6-0
            XLEN s → :2
            XTRIM s MAXLEN 1 → :1
            XTRIM s MINID 0 → :0
            XINFO STREAM s → *32 $6 length :1 $15 radix-tree-keys :1 $16 radix-tree-nodes :2 $17 last-generated-id
                $3 6-0 $20 max-deleted-entry-id $3 1-0 $13 entries-added :6 $23 recorded-first-entry-id $3 6-0
                $13 idmp-duration :100 $12 idmp-maxsize :100 $12 pids-tracked :0 $12 iids-tracked :0 $10 iids-added :0
                $15 iids-duplicates :0 $6 groups :0 $11 first-entry *2 $3 6-0 *2 $1 a $1 1 $10 last-entry *2 $3 6-0 *2
                $1 a $1 1
            XDEL s 6 → :1
            XLEN s → :0
            EXISTS s → :1
            XADD s 6 a 1 → -ERR The ID specified in XADD is equal or smaller than the target stream top item
            XSETID s 7 → +OK
            XADD s 8 a 1 → $3 8-0
            XRANGE s - + → *1 *2 $3 8-0 *2 $1 a $1 1
            XSETID s 2 → -ERR The ID specified in XSETID is smaller than current max_deleted_entry_id
            XSETID s 7 → -ERR The ID specified in XSETID is smaller than the target stream top item
            XSETID s 9 ENTRIESADDED 0
                → -ERR The entries_added specified in XSETID is smaller than the target stream length
            XSETID s 9 MAXDELETEDID 10
                → -ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id
            XSETID none 9 → -ERR no such key
            XTRIM s MAXLEN -1 → -ERR The MAXLEN argument must be >= 0.
            XTRIM s MAXLEN 1 MINID 1 → -ERR syntax error, MAXLEN and MINID options at the same time are not compatible
            XTRIM s MAXLEN 1 LIMIT 1 → -ERR syntax error, LIMIT cannot be used without the special ~ option
            XTRIM s LIMIT 1 → -ERR syntax error, LIMIT cannot be used without specifying a trimming strategy
            XTRIM s MAXLEN ~ 0 LIMIT -1 → -ERR The LIMIT argument must be >= 0.
            XTRIM s FOO 1 → -ERR syntax error
            """
        },
        {
            "XREAD", """
            XADD s 1 a 1 → $3 1-0
            XADD s 2 a 2 → $3 2-0
            XADD t 1 b 1 → $3 1-0
            XREAD STREAMS s t none 1 0 0 → *2 *2 $1 s *1 *2 $3 2-0 *2 $1 a $1 2 *2 $1 t *1 *2 $3 1-0 *2 $1 b $1 1
            XREAD COUNT 1 STREAMS s 0 → *1 *2 $1 s *1 *2 $3 1-0 *2 $1 a $1 1
            XREAD STREAMS s $ → *-1
            XREAD STREAMS s 2 → *-1
            XREAD STREAMS s x → -ERR Invalid stream ID specified as stream command argument
            XREAD STREAMS s t 0
                → -ERR Unbalanced 'xread' list of streams: for each stream key an ID, '+', or '$' must be specified.
            XREADGROUP GROUP g c STREAMS s t 0
                → -ERR Unbalanced 'xreadgroup' list of streams: for each stream key an ID or '>' must be specified.
            XREAD STREAMS s > → -ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group>
                <consumer> option.
            XREAD FOO STREAMS s 0 → -ERR syntax error
            SET a 1 → +OK
            XREAD STREAMS a 0 → -WRONGTYPE Operation against a key holding the wrong kind of value
            XINFO STREAM none → -ERR no such key
            """
        },
        {
            "consumer groups", """
            XGROUP CREATE s g 0 → -ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may
                want to use the MKSTREAM option to create an empty stream automatically.
            XGROUP CREATE s g $ MKSTREAM → +OK
            XGROUP CREATE s g 0 → -BUSYGROUP Consumer Group name already exists
            XGROUP CREATE s h x → -ERR Invalid stream ID specified as stream command argument
            XADD s 1-1 a 1 → $3 1-1
            XADD s 1-2 a 2 → $3 1-2
            XADD s 1-3 a 3 → $3 1-3
            XINFO GROUPS s → *1 *12 $4 name $1 g $9 consumers :0 $7 pending :0 $17 last-delivered-id $3 0-0
                $12 entries-read $-1 $3 lag :3
            XREADGROUP GROUP g c COUNT 2 STREAMS s > → *1 *2 $1 s *2 *2 $3 1-1 *2 $1 a $1 1 *2 $3 1-2 *2 $1 a $1 2
            XREADGROUP GROUP g d STREAMS s > → *1 *2 $1 s *1 *2 $3 1-3 *2 $1 a $1 3
            XREADGROUP GROUP g d STREAMS s > → *-1
            XINFO GROUPS s → *1 *12 $4 name $1 g $9 consumers :2 $7 pending :3 $17 last-delivered-id $3 1-3
                $12 entries-read :3 $3 lag :0
            XREADGROUP GROUP g c COUNT 1 STREAMS s 0 → *1 *2 $1 s *1 *2 $3 1-1 *2 $1 a $1 1
            XREADGROUP GROUP g c STREAMS s 1-2 → *1 *2 $1 s *0
            XPENDING s g → *4 :3 $3 1-1 $3 1-3 *2 *2 $1 c $1 2 *2 $1 d $1 1
            XPENDING s g IDLE 100000 - + 10 → *0
            XPENDING s g - + 10 unknown → *0
            XPENDING s g - + → -ERR syntax error
            XACK s g 1-1 9-9 → :1
            XACK s g 1-1 → :0
            XACK none g 1-1 → :0
            XDEL s 1-2 → :1
            XREADGROUP GROUP g c STREAMS s 0 → *1 *2 $1 s *1 *2 $3 1-2 *-1
            XREADGROUP GROUP g c STREAMS s $ → -ERR The $ ID is meaningless in the context of XREADGROUP: you want to
                read the history of this consumer by specifying a proper ID, or use the > ID to get new messages. The $
                ID would just return an empty result set.
            XREADGROUP GROUP no c STREAMS s >
                → -NOGROUP No such key 's' or consumer group 'no' in XREADGROUP with GROUP option
            XREADGROUP COUNT 1 NOACK NOACK STREAMS s > → -ERR Missing GROUP option for XREADGROUP
            XGROUP CREATECONSUMER s g e → :1
            XGROUP CREATECONSUMER s g e → :0
            XGROUP CREATECONSUMER s no e → -NOGROUP No such consumer group 'no' for key name 's'
            XGROUP DELCONSUMER s g c → :1
            XGROUP DELCONSUMER s g c → :0
            XPENDING s g → *4 :1 $3 1-3 $3 1-3 *1 *2 $1 d $1 1
            XGROUP CREATE s h $ MKSTREAM MKSTREAM ENTRIESREAD 0 → -ERR unknown subcommand or wrong number of arguments
                for 'CREATE'. Try XGROUP HELP.
            XGROUP SETID s g $ ENTRIESREAD 0 ENTRIESREAD 0 → -ERR unknown subcommand or wrong number of arguments for
                'SETID'. Try XGROUP HELP.
            XGROUP SETID s g - → +OK
            XREADGROUP GROUP g c NOACK STREAMS s > → *1 *2 $1 s *2 *2 $3 1-1 *2 $1 a $1 1 *2 $3 1-3 *2 $1 a $1 3
            XGROUP DESTROY s g → :1
            XGROUP DESTROY s g → :0
            XPENDING s g → -NOGROUP No such key 's' or consumer group 'g'
            XINFO CONSUMERS s g → -NOGROUP No such consumer group 'g' for key name 's'
            XINFO GROUPS s → *0
            """
        },
        {
            "XCLAIM and XAUTOCLAIM", """
            XGROUP CREATE s g 0 MKSTREAM → +OK
            XADD s 1 a 1 → $3 1-0
            XADD s 2 a 2 → $3 2-0
            XADD s 3 a 3 → $3 3-0
            XREADGROUP GROUP g c COUNT 2 STREAMS s > → *1 *2 $1 s *2 *2 $3 1-0 *2 $1 a $1 1 *2 $3 2-0 *2 $1 a $1 2
            XCLAIM s g d 0 1 → *1 *2 $3 1-0 *2 $1 a $1 1
            XCLAIM s g d 1000000 2 → *0
            XCLAIM s g d 0 3 JUSTID → *0
            XCLAIM s g d 0 3 FORCE JUSTID LASTID 3 → *1 $3 3-0
            XREADGROUP GROUP g c STREAMS s > → *-1
            XPENDING s g → *4 :3 $3 1-0 $3 3-0 *2 *2 $1 c $1 1 *2 $1 d $1 2
            XDEL s 2 → :1
            XAUTOCLAIM s g e 0 - COUNT 1 → *3 $3 2-0 *1 *2 $3 1-0 *2 $1 a $1 1 *0
            XAUTOCLAIM s g e 0 2 → *3 $3 0-0 *1 *2 $3 3-0 *2 $1 a $1 3 *1 $3 2-0
            XAUTOCLAIM s g e 0 0 JUSTID → *3 $3 0-0 *2 $3 1-0 $3 3-0 *0
            XAUTOCLAIM s g e 0 0 COUNT 0 → -ERR COUNT must be > 0
            XAUTOCLAIM s g e x 0 → -ERR Invalid min-idle-time argument for XAUTOCLAIM
            XCLAIM s g d 0 1 FOO → -ERR Unrecognized XCLAIM option 'FOO'
            XCLAIM s no d 0 1 → -NOGROUP No such key 's' or consumer group 'no'
            """
        },
    };

    [Theory]
    [MemberData(nameof(ReplyTables))]
    public void Replies_match_those_of_Redis(string subject, string table) =>
        CommandHarness.AssertReplies(subject, table);

    [Theory]
    [InlineData("XCLAIM s g c 0 1-0")]
    [InlineData("XAUTOCLAIM s g c 0 0")]
    [InlineData("XREADGROUP GROUP g c STREAMS s 0")]
    public void The_highest_delivery_count_does_not_overflow(string delivery)
    {
        using var store = new CommandHarness();
        store.Run("XADD", "s", "1-0", "f", "v");
        store.Run("XGROUP", "CREATE", "s", "g", "0");
        store.Run("XCLAIM", "s", "g", "c", "0", "1-0", "FORCE", "RETRYCOUNT", $"{long.MaxValue}");

        store.Run(delivery.Split(' '));

        Assert.EndsWith($":{long.MaxValue}", store.Run("XPENDING", "s", "g", "-", "+", "1"), StringComparison.Ordinal);
    }

    [Fact]
    public void Every_bit_of_an_id_goes_into_its_hash_code()
    {
        var ids = Enumerable.Range(0, 100).Select(i => new StreamId(1, (ulong)i * (uint.MaxValue + 2UL)));

        Assert.InRange(ids.DistinctBy(id => id.GetHashCode()).Count(), 90, 100);
    }

    [Fact]
    public void Generated_IDs_follow_the_cluster_time_and_never_decrease()
    {
        using var store = new CommandHarness { NowMs = 5_000 };

        Assert.Equal("$6 5000-0", store.Run("XADD", "s", "*", "a", "1"));
        Assert.Equal("$6 5000-1", store.Run("XADD", "s", "*", "a", "1"));
        store.NowMs = 4_000;
        Assert.Equal("$6 5000-2", store.Run("XADD", "s", "*", "a", "1"));
        store.NowMs = 6_000;
        Assert.Equal("$6 6000-0", store.Run("XADD", "s", "*", "a", "1"));
    }

    [Fact]
    public void Approximate_trimming_removes_entries_in_hundreds()
    {
        using var store = new CommandHarness();
        for (var i = 1; i <= 1_000; i++)
        {
            store.Run("XADD", "s", "MAXLEN", "~", "555", $"{i}", "a", "1");
        }

        Assert.Equal(":600", store.Run("XLEN", "s"));
        Assert.Equal(":0", store.Run("XTRIM", "s", "MAXLEN", "~", "0", "LIMIT", "99"));
        Assert.Equal(":600", store.Run("XTRIM", "s", "MAXLEN", "~", "0"));
    }

    [Fact]
    public void A_trim_does_not_scan_entries_that_it_cannot_remove()
    {
        using var store = new CommandHarness();
        store.Run("XGROUP", "CREATE", "s", "g", "0", "MKSTREAM");
        for (var i = 1; i <= 99; i++)
        {
            store.Run("XADD", "s", $"{i}", "a", "1");
        }

        Assert.Equal(":0", store.Run("XTRIM", "s", "MAXLEN", "~", "1"));
        Assert.InRange(store.RowsRead, 1, 5);
        Assert.Equal(":0", store.Run("XTRIM", "s", "MAXLEN", "1", "ACKED"));
        Assert.InRange(store.RowsRead, 1, 5);
    }

    [Theory]
    [InlineData("XTRIM s MAXLEN 0")]
    [InlineData("XDEL s 1")]
    public void Deleted_entries_do_not_count_toward_the_read_limit(string command)
    {
        using var store = new CommandHarness();
        store.Run("XADD", "s", "1", "a", new string('v', 10_000));
        store.Run("XLEN", "s");
        var remainingAfterMetadata = store.RemainingReadBytes;

        Assert.Equal(":1", store.Run(RedisClient.SplitArguments(command)));

        Assert.InRange(remainingAfterMetadata - store.RemainingReadBytes, 0, 100);
    }

    [Fact]
    public void Fields_of_every_length_are_stored_as_a_protobuf_message()
    {
        using var store = new CommandHarness();
        string[] items = [.. ((int[])[0, 1, 127, 128, 16_383, 16_384]).Select(length => new string('v', length))];
        var expected = new StreamEntry { FieldsAndValues = { items.Select(ByteString.CopyFromUtf8) } };

        store.Run(["XADD", "s", "1", .. items]);

        Assert.Contains(store.Changes, write => write.Value.Span.SequenceEqual(expected.ToByteArray()));
        var entry = Assert.Single(store.Execute("XRANGE", "s", "-", "+").Items!);
        Assert.Equal(items, entry.Items![1].Items!.Select(item => item.ToText()));
    }

    [Fact]
    public void A_long_range_of_long_IDs_is_returned_in_full()
    {
        using var store = new CommandHarness();
        string[] ids = [.. Enumerable.Range(1, 150).Select(i => $"{ulong.MaxValue}-{long.MaxValue + (ulong)i}")];
        store.ExecuteTransaction(ids.Select(id => (string[])["XADD", "s", id, "a", "1"]));

        var entries = store.Execute("XRANGE", "s", "-", "+").Items!;

        Assert.Equal(ids, entries.Select(entry => entry.Items![0].ToText()));
    }

    [Fact]
    public void A_read_with_CLAIM_returns_idle_pending_entries_before_new_ones()
    {
        using var store = new CommandHarness();
        foreach (var id in new[] { "1", "2", "3", "4" })
        {
            store.Run("XADD", "s", id, "a", id);
        }

        store.Run("XGROUP", "CREATE", "s", "g", "0");
        store.Run("XREADGROUP", "GROUP", "g", "c", "COUNT", "2", "STREAMS", "s", ">");
        store.NowMs += 100;
        store.Run("XREADGROUP", "GROUP", "g", "c", "COUNT", "1", "STREAMS", "s", ">");
        store.Run("XNACK", "s", "g", "FAIL", "IDS", "1", "2");
        store.NowMs += 50;

        Assert.Equal(
            $"*1 *2 $1 s *3 *4 $3 2-0 *2 $1 a $1 2 :{store.NowMs} :1 "
            + "*4 $3 1-0 *2 $1 a $1 1 :150 :1 *4 $3 4-0 *2 $1 a $1 4 :0 :0",
            store.Run("XREADGROUP", "GROUP", "g", "d", "CLAIM", "100", "STREAMS", "s", ">"));
        Assert.Equal(
            "*4 *4 $3 1-0 $1 d :0 :2 *4 $3 2-0 $1 d :0 :2 *4 $3 3-0 $1 c :50 :1 *4 $3 4-0 $1 d :0 :1",
            store.Run("XPENDING", "s", "g", "-", "+", "9"));
    }

    [Fact]
    public void Idempotent_IDs_expire_even_if_their_producer_never_returns()
    {
        using var store = new CommandHarness();
        store.Run("XADD", "s", "IDMP", "departed", "1", "*", "a", "1");
        var originalId = store.Run("XADD", "s", "IDMP", "p", "1", "*", "a", "1");
        store.NowMs += 100_000;
        Assert.Equal(originalId, store.Run("XADD", "s", "IDMP", "p", "1", "*", "a", "1"));
        store.NowMs += 1;

        Assert.NotEqual(originalId, store.Run("XADD", "s", "IDMP", "p", "1", "*", "a", "1"));
        Assert.Equal(1 + 3 + 2, store.CountRows()); // The metadata, three entries, and two rows for the newest ID.
    }

    [Fact]
    public void Idempotent_IDs_of_short_lived_producers_with_ascending_names_expire()
    {
        using var store = new CommandHarness();
        for (var i = 0; i < 20; i++)
        {
            store.NowMs += 60_000; // Only the previous producer's ID has not expired.
            store.Run("XADD", "s", "IDMP", $"p{i:00}", "1", "*", "a", "1");
        }

        Assert.Equal(1 + 20 + 4, store.CountRows()); // The metadata, the entries, and two rows for each of two IDs.
    }

    [Fact]
    public void Stream_info_reports_the_idempotent_IDs_that_have_not_expired()
    {
        using var store = new CommandHarness();
        store.Run("XADD", "s", "IDMP", "forgotten", "1", "*", "a", "1");
        store.Run("XCFGSET", "s", "IDMP-DURATION", "10", "IDMP-MAXSIZE", "5");
        store.Run("XADD", "s", "IDMP", "p", "1", "*", "a", "1");
        store.Run("XADD", "s", "IDMP", "p", "1", "*", "a", "1");
        store.Run("XCFGSET", "s", "IDMP-DURATION", "10"); // This changes nothing, and so forgets nothing.
        store.NowMs += 5_000;
        store.Run("XADD", "s", "IDMP", "q", "1", "*", "a", "1");
        store.Run("XADD", "s", "IDMP", "q", "2", "*", "a", "1");

        Assert.Contains(
            "$13 idmp-duration :10 $12 idmp-maxsize :5 $12 pids-tracked :2 $12 iids-tracked :3 "
            + "$10 iids-added :4 $15 iids-duplicates :1",
            store.Run("XINFO", "STREAM", "s"));
        store.NowMs += 5_001;
        Assert.Contains("$12 pids-tracked :1 $12 iids-tracked :2", store.Run("XINFO", "STREAM", "s"));
    }

    [Fact]
    public void Stream_info_counts_idempotent_IDs_without_scanning_them()
    {
        using var store = new CommandHarness();
        store.Run("XADD", "s", "*", "a", "1");
        store.Run("XCFGSET", "s", "IDMP-DURATION", "1", "IDMP-MAXSIZE", "1000");
        for (var i = 0; i < 300; i++)
        {
            store.Run("XADD", "s", "IDMP", "p", $"{i}", "*", "a", "1");
            store.NowMs++;
        }

        store.NowMs += 800;

        Assert.Contains("$12 pids-tracked :1 $12 iids-tracked :200", store.Run("XINFO", "STREAM", "s"));
        Assert.InRange(store.RowsRead, 1, 40);
    }

    [Fact]
    public void Pending_entries_report_their_idle_time_and_delivery_count()
    {
        using var store = new CommandHarness();
        store.Run("XADD", "s", "1", "a", "1");
        store.Run("XGROUP", "CREATE", "s", "g", "0");
        store.Run("XREADGROUP", "GROUP", "g", "c", "STREAMS", "s", ">");
        store.NowMs += 300;

        Assert.Equal("*1 *4 $3 1-0 $1 c :300 :1", store.Run("XPENDING", "s", "g", "IDLE", "300", "-", "+", "10"));
        Assert.Equal("*0", store.Run("XPENDING", "s", "g", "IDLE", "301", "-", "+", "10"));
        Assert.Equal(
            "*1 *8 $4 name $1 c $7 pending :1 $4 idle :300 $8 inactive :300",
            store.Run("XINFO", "CONSUMERS", "s", "g"));
        Assert.EndsWith(
            "$7 entries *1 *2 $3 1-0 *2 $1 a $1 1 "
            + "$6 groups *1 *16 $4 name $1 g $17 last-delivered-id $3 1-0 $12 entries-read :1 $3 lag :0 "
            + "$9 pel-count :1 $12 nacked-count :0 $7 pending *1 *4 $3 1-0 $1 c :1000000000 :1 "
            + "$9 consumers *1 *10 $4 name $1 c $9 seen-time :1000000000 $11 active-time :1000000000 "
            + "$9 pel-count :1 $7 pending *1 *3 $3 1-0 :1000000000 :1",
            store.Run("XINFO", "STREAM", "s", "FULL"),
            StringComparison.Ordinal);
        store.Run("XCLAIM", "s", "g", "d", "300", "1", "IDLE", "50");
        Assert.Equal("*1 *4 $3 1-0 $1 d :50 :2", store.Run("XPENDING", "s", "g", "-", "+", "10"));
        store.Run("DEL", "s");
        Assert.Equal(0, store.CountRows());
    }

    [Fact]
    public void An_empty_read_by_a_known_consumer_writes_nothing()
    {
        using var store = new CommandHarness();
        store.Run("XGROUP", "CREATE", "s", "g", "0", "MKSTREAM");

        store.Run("XREADGROUP", "GROUP", "g", "c", "STREAMS", "s", ">"); // The first read creates the consumer.
        store.Run("XREADGROUP", "GROUP", "g", "c", "STREAMS", "s", ">");

        Assert.Empty(store.Changes);
    }
}
