namespace KvStore.Benchmarks;

/// <summary>What one table of <c>--large-data</c> loads: numbered items, of which a request writes many.</summary>
/// <param name="Id">The name for <c>--rows</c>.</param>
/// <param name="ItemBytes">The size of an item's names and values.</param>
/// <param name="Write">Adds the commands that write some items to a request.</param>
/// <param name="Read">Adds the commands that read <see cref="ItemsPerRead"/> random items of so many.</param>
internal sealed record LargeDataSet(
    string Id,
    string Description,
    int ItemCount,
    int ItemBytes,
    Action<RequestWriter, ReadOnlySpan<int>> Write,
    Action<RequestWriter, int> Read)
{
    public const int ItemsPerRead = 100;

    private const int MaxItemsPerWrite = 500;
    private const int MaxWriteBytes = 256 << 10;
    private const int NameBytes = 13; // A prefix of three letters, and ten digits.
    private const int FieldsPerHash = 10;
    private const int FieldValueBytes = 100;

    /// <summary>Whether all items already exist when the measured load starts.</summary>
    public bool IsOverwrite { get; init; }

    public long Bytes => (long)ItemCount * ItemBytes;

    public int ItemsPerWrite => Math.Clamp(MaxWriteBytes / ItemBytes, 1, MaxItemsPerWrite);

    /// <summary>Creates all data sets, in proportion to the first.</summary>
    public static List<LargeDataSet> CreateAll(int keyCount, int valueBytes)
    {
        const int SmallValueBytes = 50;
        const int LargeValueBytes = 20_000;
        var strings = CreateStrings("strings", keyCount, valueBytes);
        return
        [
            strings,
            strings with { Id = "overwrites", Description = $"{strings.Description}, again", IsOverwrite = true },
            CreateStrings("small-values", keyCount, SmallValueBytes),
            CreateStrings("large-values", (int)Math.Max(1, strings.Bytes / LargeValueBytes), LargeValueBytes),
            CreateHashes(Math.Max(1, keyCount / 6)),
            CreateSortedSet(keyCount * 5 / 3),
        ];
    }

    private static LargeDataSet CreateStrings(string id, int count, int valueBytes) => new(
        id,
        $"{count:N0} strings of {valueBytes:N0} bytes",
        count,
        NameBytes + valueBytes,
        Write: (request, items) =>
        {
            request.WriteCommand("MSET", 2 * items.Length);
            foreach (var item in items)
            {
                request.Name("key", item).RandomValue(valueBytes);
            }
        },
        Read: (request, itemCount) => AddRandomNames(request.Command("MGET", ItemsPerRead), "key", itemCount));

    private static LargeDataSet CreateHashes(int count) => new(
        "hashes",
        $"{count:N0} hashes of {FieldsPerHash} fields",
        count,
        NameBytes + (FieldsPerHash * (NameBytes + FieldValueBytes)),
        Write: (request, items) =>
        {
            foreach (var item in items)
            {
                request.WriteCommand("HSET", 1 + (2 * FieldsPerHash)).Name("key", item);
                for (var field = 0; field < FieldsPerHash; field++)
                {
                    request.Name("fld", field).RandomValue(FieldValueBytes);
                }
            }
        },
        Read: (request, itemCount) =>
        {
            for (var i = 0; i < ItemsPerRead; i++)
            {
                request.Command("HGETALL", 1).RandomName("key", itemCount);
            }
        });

    private static LargeDataSet CreateSortedSet(int count) => new(
        "sorted-set",
        $"one sorted set of {count:N0} members",
        count,
        NameBytes + sizeof(double),
        Write: (request, items) =>
        {
            request.WriteCommand("ZADD", 1 + (2 * items.Length)).Name("key", 0);
            foreach (var item in items)
            {
                request.Number(request.Random.Next()).Name("mem", item);
            }
        },
        Read: (request, itemCount) =>
            AddRandomNames(request.Command("ZMSCORE", 1 + ItemsPerRead).Name("key", 0), "mem", itemCount));

    private static void AddRandomNames(RequestWriter request, string prefix, int itemCount)
    {
        for (var i = 0; i < ItemsPerRead; i++)
        {
            request.RandomName(prefix, itemCount);
        }
    }
}
