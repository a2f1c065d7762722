using System.Numerics;
using KvStore.Storage;

namespace KvStore.Tests.Redis;

/// <summary>Strings that are stored in chunks: they behave like any other, and cost only what a command uses.</summary>
public sealed class LargeStringTests
{
    private const int MaxSmallEntryBytes = 1_200;

    private static readonly string Large = string.Concat(Enumerable.Range(0, 100_000).Select(i => $"{i,10}"));

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    [InlineData(4)]
    public void Random_commands_agree_with_a_byte_array(int seed)
    {
        using var store = new CommandHarness(seed);
        var model = new Model(store, new Random(seed));
        for (var step = 0; step < 600; step++)
        {
            model.RunRandomCommand();
        }

        store.Run("DEL", "k");
        Assert.Equal(0, store.CountRows());
    }

    [Theory]
    [InlineData("SETBIT k 4000001 1")]
    [InlineData("BITFIELD k INCRBY u32 2040 1")]
    [InlineData("APPEND k tail")]
    [InlineData("SETRANGE k 65535 across")]
    [InlineData("EXPIRE k 100")]
    [InlineData("GETEX k EX 100")]
    [InlineData("RENAME k other")]
    [InlineData("SETBIT missing 8000000 1")]
    public void A_small_change_logs_only_the_change(string command)
    {
        using var store = new CommandHarness();
        store.Run("SET", "k", Large);

        store.Execute(command.Split(' '));

        Assert.InRange(store.EntryBytes, 1, MaxSmallEntryBytes);
    }

    [Fact]
    public void Setting_a_string_copies_it_once()
    {
        using var store = new CommandHarness();

        store.Run("SET", "k", Large);

        Assert.InRange(store.AllocatedBytes, Large.Length, 1.25 * Large.Length);
    }

    [Theory]
    [InlineData("BITCOUNT k")]
    [InlineData("BITPOS k 1")]
    public void Scanning_a_changed_bitmap_does_not_copy_all_of_it(string command)
    {
        const int Bytes = 1 << 20;
        using var store = new CommandHarness(cacheBytes: NodeStore.DefaultCacheBytes);
        store.Run("SETBIT", "k", $"{(8 * Bytes) - 1}", "1");

        store.Execute(command.Split(' '));

        Assert.InRange(store.AllocatedBytes, 0, Bytes / 8);
    }

    [Theory]
    [InlineData("STRLEN k")]
    [InlineData("EXISTS k")]
    [InlineData("TYPE k")]
    [InlineData("SCAN 0 TYPE string")]
    [InlineData("MEMORY USAGE k")]
    [InlineData("OBJECT ENCODING k")]
    [InlineData("EXPIRE k 100")]
    [InlineData("SET k small XX")]
    [InlineData("DEL k")]
    public void Deleting_or_measuring_a_string_does_not_load_it(string command)
    {
        using var store = new CommandHarness(cacheBytes: NodeStore.DefaultCacheBytes);
        store.Run("SET", "k", Large);
        store.Reopen();

        store.Execute(command.Split(' '));

        Assert.InRange(store.CacheUsage.UsedBytes, 0, 16 << 10);
    }

    [Theory]
    [InlineData("GETBIT k 4000000")]
    [InlineData("GETRANGE k 500000 500010")]
    [InlineData("BITCOUNT k 500000 500010")]
    [InlineData("BITPOS k 1")]
    [InlineData("BITFIELD_RO k GET u8 4000000")]
    public void Reading_a_part_of_a_string_does_not_load_the_rest(string command)
    {
        using var store = new CommandHarness(cacheBytes: NodeStore.DefaultCacheBytes);
        store.Run("SET", "k", Large);
        store.Reopen();

        store.Execute(command.Split(' '));

        Assert.InRange(store.CacheUsage.UsedBytes, 0, 3 * ChunkRow.ExtentBytes);
    }

    [Theory]
    [InlineData("TYPE k")]
    [InlineData("SCAN 0 TYPE string")]
    [InlineData("OBJECT ENCODING k")]
    [InlineData("MGET k list missing")]
    [InlineData("DUMP k")]
    [InlineData("DIGEST k")]
    [InlineData("LCS k missing")]
    [InlineData("SORT list BY nosort GET *")]
    [InlineData("SET k new GET")]
    [InlineData("SET k new IFNE other")]
    [InlineData("DELEX k IFNE other")]
    [InlineData("GETEX k PERSIST")]
    [InlineData("GETSET k new")]
    [InlineData("GETDEL k")]
    [InlineData("BITOP NOT k k")]
    [InlineData("INCR k")]
    [InlineData("PFADD k element")]
    [InlineData("HGET k field")]
    [InlineData("SORT k")]
    [InlineData("SUNIONSTORE k missing")]
    [InlineData("SORT list ALPHA STORE k")]
    public void A_chunked_string_gives_the_same_replies_as_an_inline_one(string command)
    {
        Assert.Equal(Run(isInline: true), Run(isInline: false));

        string[] Run(bool isInline)
        {
            using var store = new CommandHarness();
            store.Run("SET", "k", Large[..20_000]);
            store.Run("APPEND", "k", "tail");
            if (isInline)
            {
                // Before format 2, a string of any length was one row.
                var value = store.Execute("GETDEL", "k").Text.ToArray();
                store.Write(txn => txn.PutRow("k"u8.ToArray(), value, DataType.String));
            }

            store.Run("RPUSH", "list", "k");
            var reply = store.Run(command.Split(' '));
            return [reply, store.Run("GET", "k"), store.Run("DEL", "k"), $"{store.CountRows()}"];
        }
    }

    [Fact]
    public void A_change_to_an_expired_string_starts_from_nothing()
    {
        using var store = new CommandHarness();
        store.Run("SET", "k", Large, "PX", "10");
        store.NowMs += 10;

        store.Run("SETBIT", "k", "80000", "1");

        Assert.Equal(":1", store.Run("BITCOUNT", "k"));
        Assert.Equal(":-1", store.Run("TTL", "k"));
        Assert.Equal(2, store.CountRows());
    }

    [Fact]
    public void The_commands_of_a_transaction_see_each_others_changes()
    {
        using var store = new CommandHarness();
        store.Run("SET", "old", Large);

        var replies = store.ExecuteTransaction(
        [
            ["SETRANGE", "old", "0", "a"],
            ["RENAME", "old", "k"],
            ["SETRANGE", "k", "1", "b"],
            ["COPY", "k", "copy"],
            ["SET", "k", Large],
            ["SETRANGE", "copy", "2", "c"],
            ["GETRANGE", "copy", "0", "9"],
            ["DEL", "k", "copy"],
        ]);

        Assert.Equal("abc      0", replies.Items![^2].ToText());
        Assert.Equal(0, store.CountRows());
    }

    [Fact]
    public void Many_small_reads_stay_within_the_read_limit()
    {
        using var store = new CommandHarness(cacheBytes: NodeStore.DefaultCacheBytes);
        store.Run("SET", "k", Large);
        var operations = Enumerable.Range(0, 3_000).SelectMany(i => (string[])["GET", "u8", $"#{i}"]);

        Assert.Equal(3_000, store.Execute(["BITFIELD_RO", "k", .. operations]).Items?.Length);
    }

    [Fact]
    public void The_archive_of_truncated_entries_has_the_whole_value()
    {
        using var store = new CommandHarness();
        using var folder = new TemporaryFolder();
        store.Run("SET", "k", Large);

        new TruncatedEntryArchive(folder.Path).Save([store.LastEntry!], DatabaseCatalog.Initial);

        var line = Assert.Single(File.ReadAllLines(Directory.GetFiles(folder.Path).Single()));
        Assert.Contains($"\"key\":\"k\",\"value\":\"{Large}\"", line, StringComparison.Ordinal);
    }

    /// <summary>Applies each command to the key <c>k</c> and to a plain array, and compares the results.</summary>
    private sealed class Model(CommandHarness store, Random random)
    {
        private static readonly int[] Boundaries = [0, 256, 1 << 10, 16 << 10, 64 << 10, 128 << 10];

        private byte[] _value = [];

        public void RunRandomCommand()
        {
            var offset = NextSize();
            switch (random.Next(12))
            {
                case 0 when random.Next(4) == 0:
                    _value = NextBytes(NextSize());
                    store.Execute("SET"u8.ToArray(), "k"u8.ToArray(), [.. _value]);
                    break;
                case 1:
                    Overwrite(_value.Length, "APPEND", "k");
                    break;
                case 2 or 3:
                    Overwrite(offset, "SETRANGE", "k", $"{offset}");
                    break;
                case 4 or 5:
                    SetField((offset * 8) + random.Next(8), width: random.Next(1, 64));
                    break;
                case 6 when _value.Length > 0:
                    store.Run(random.Next(2) == 0 ? "COPY" : "RENAME", "k", "other");
                    store.Run("RENAME", "other", "k");
                    break;
                case 7:
                    Assert.True(store.Execute("GET", "k").Text.Span.SequenceEqual(_value));
                    break;
                case 8 when random.Next(10) == 0:
                    store.Reopen();
                    break;
                case > 8 when offset < _value.Length:
                    CheckRange(offset, last: Math.Min(offset + NextSize(), _value.Length - 1));
                    break;
            }

            Assert.Equal(_value.Length, store.Execute("STRLEN", "k").Number);
        }

        private int NextSize() => Math.Max(0, Boundaries[random.Next(Boundaries.Length)] + random.Next(-9, 9));

        // Runs of equal bytes give BITPOS something to skip, and make pages end in zeros.
        private byte[] NextBytes(int count) =>
            random.GetItems<byte>(random.Next(3) == 0 ? [0, 1, 0x5A, 0xFF] : [(byte)-random.Next(2)], count);

        private int GetBit(int position) => (_value[position / 8] >> (7 - (position % 8))) & 1;

        private int FindBit(int bit, int firstBit, int lastBit)
        {
            var withoutBit = bit == 0 ? 0xFF : 0;
            for (var at = firstBit; at <= lastBit; at = _value[at / 8] == withoutBit ? (at | 7) + 1 : at + 1)
            {
                if (GetBit(at) == bit)
                {
                    return at;
                }
            }

            return -1;
        }

        private void Grow(int length) => Array.Resize(ref _value, Math.Max(_value.Length, length));

        private void Overwrite(int offset, params string[] command)
        {
            var bytes = NextBytes(random.Next(1, random.Next(2) == 0 ? 10 : 2_000));
            Grow(offset + bytes.Length);
            bytes.CopyTo(_value, offset);
            Assert.Equal(_value.Length, store.Execute([.. command.Select(Encoding.UTF8.GetBytes), bytes]).Number);
        }

        private void SetField(int firstBit, int width)
        {
            var newValue = random.NextInt64() >> (63 - width);
            var oldValue = 0L;
            Grow((firstBit + width + 7) / 8);
            for (var position = firstBit; position < firstBit + width; position++)
            {
                oldValue = (oldValue << 1) | (long)GetBit(position);
                var bit = (int)(newValue >> (firstBit + width - 1 - position)) & 1;
                _value[position / 8] ^= (byte)((bit ^ GetBit(position)) << (7 - (position % 8)));
            }

            string[] field = [$"u{width}", $"{firstBit}"];
            var reply = store.Run(["BITFIELD", "k", "SET", .. field, $"{newValue}", "GET", .. field]);
            Assert.Equal($"*2 :{oldValue} :{newValue}", reply);
        }

        private void CheckRange(int first, int last)
        {
            var bytes = _value[first..(last + 1)];
            Assert.True(store.Execute("GETRANGE", "k", $"{first}", $"{last}").Text.Span.SequenceEqual(bytes));
            Assert.Equal(
                bytes.Sum(value => BitOperations.PopCount(value)),
                store.Execute("BITCOUNT", "k", $"{first}", $"{last}").Number);

            var bit = random.Next(2);
            var firstBit = (first * 8) + random.Next(4);
            var lastBit = (last * 8) + random.Next(4, 8);
            Assert.Equal(
                FindBit(bit, firstBit, lastBit),
                store.Execute("BITPOS", "k", $"{bit}", $"{firstBit}", $"{lastBit}", "BIT").Number);
        }
    }
}
