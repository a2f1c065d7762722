using System.IO.Hashing;
using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Rdb;

/// <summary>
/// Writes the keys and the function libraries of a <see cref="StateView"/> as an RDB file. It holds one string or
/// stream node in memory at a time. One thread at a time may use it.
/// </summary>
public sealed class RdbExport
{
    private const int MaxNamedKeys = 20;

    private readonly StateView _view;
    private readonly Func<int, IEnumerable<StateRow>> _getRows;
    private readonly bool _hasFunctions;
    private readonly bool _hasAllKeys;
    private long _writtenKeyCount;

    private RdbExport(StateView view, RdbFormat format, Func<int, IEnumerable<StateRow>>? getRows, bool hasFunctions)
    {
        _view = view;
        Format = format;
        _getRows = getRows ?? (database => view.Rows(database));
        _hasAllKeys = getRows is null;
        _hasFunctions = hasFunctions;
    }

    /// <summary>The format of the file.</summary>
    public RdbFormat Format { get; }

    /// <summary>About how many keys an export <see cref="OfAll"/> will write; otherwise 0.</summary>
    public long EstimatedKeyCount => Databases.Sum(database => EstimateCounts(database).Keys);

    /// <summary>The number of keys that have been written so far. Any thread may read it.</summary>
    public long WrittenKeyCount => Volatile.Read(ref _writtenKeyCount);

    private static IEnumerable<int> Databases => Enumerable.Range(0, DatabaseCatalog.DatabaseCount);

    /// <summary>Prepares a file with all data.</summary>
    /// <param name="format">
    /// Null for the oldest of Redis's formats that holds all keys. A file starts with its version, so that takes a pass
    /// over the keys first.
    /// </param>
    public static RdbExport OfAll(StateView view, RdbFormat? format)
    {
        format ??= RdbFormat.GetOldest(GetNeeds(view).Aggregate(RdbFeatures.None, (all, key) => all | key.Features));
        return new(view, format, getRows: null, hasFunctions: true);
    }

    /// <summary>Prepares a file with the changed keys, and the function libraries if they have changed.</summary>
    public static RdbExport OfChanges(StateView view, ChangedKeys changes) =>
        new(view, RdbFormat.Latest, changes.Rows, changes.HasFunctionChanges);

    /// <summary>Prepares a file with only the function libraries.</summary>
    public static RdbExport OfFunctions(StateView view) =>
        new(view, RdbFormat.GetOldest(RdbFeatures.None), static _ => [], hasFunctions: true);

    /// <summary>Writes the file. Call it only once.</summary>
    /// <param name="sink">Receives the file in pieces of under 64 KiB. To cancel, it throws.</param>
    /// <exception cref="RdbException">
    /// A value is damaged, or the format cannot hold it. The message names the keys. The file is then incomplete.
    /// </exception>
    /// <exception cref="StorageException">The disk has failed.</exception>
    public void WriteTo(Action<ReadOnlySpan<byte>> sink)
    {
        var checksum = new Crc64(RdbPayload.Checksum);
        var output = new RdbWriter(Format, piece =>
        {
            checksum.Append(piece);
            sink(piece);
        });
        output.Write(Encoding.ASCII.GetBytes(Format.Magic));
        WriteAuxField(output, "ctime"u8, _view.Catalog.Clock.ToUnixMs(_view.NowMs) / 1_000);
        WriteAuxField(output, "kvstore-index"u8, _view.Index);
        output.WriteLibraries(_hasFunctions ? _view.FunctionLibraries() : []);
        for (var database = 0; database < DatabaseCatalog.DatabaseCount; database++)
        {
            WriteDatabase(output, database);
        }

        output.WriteByte(RdbOpcode.EndOfFile);
        output.Flush();
        output.WriteInt64((long)checksum.GetCurrentHashAsUInt64());
        output.Flush();
    }

    private static IEnumerable<(int Database, StateRow Row, RdbFeatures Features)> GetNeeds(StateView view) =>
        from database in Databases
        from row in view.Rows(database, withStrings: false)
        select (database, row, ValueSource.GetFeatures(view, row));

    private static string Describe(int database, StateRow row, RdbFeatures lacking)
    {
        var reason = lacking switch
        {
            RdbFeatures.FieldExpiry => "its fields have TTLs",
            _ when lacking.HasFlag(RdbFeatures.Idempotency) => "it has IDs or settings of XADD IDMP",
            _ when lacking.HasFlag(RdbFeatures.ReleasedEntries) => "XNACK has released some of its entries",
            _ => "older servers would misread one of its values",
        };
        return $"{Name(database, row)} ({reason})";
    }

    private static string Name(int database, StateRow row) =>
        $"{PrintableText.QuoteKey(row.Key.Span)}{(database == 0 ? "" : $" in database {database}")}";

    private static void WriteAuxField(RdbWriter output, ReadOnlySpan<byte> name, long value)
    {
        output.WriteByte(RdbOpcode.Aux);
        output.WriteString(name);
        output.WriteString(RdbReader.FormatInteger(value).Span);
    }

    private KeyCounts EstimateCounts(int database) => _hasAllKeys ? _view.EstimateCounts(database) : default;

    // It looks at all keys, so that the operator does not learn of them one export at a time.
    private RdbException CreateUnfitError()
    {
        var features = RdbFeatures.None;
        var unfit = new List<string>();
        var unfitCount = 0L;
        foreach (var (database, row, needed) in GetNeeds(_view))
        {
            features |= needed;
            if (!Format.Holds(needed) && ++unfitCount <= MaxNamedKeys)
            {
                unfit.Add(Describe(database, row, Format.GetLacking(needed)));
            }
        }

        var others = unfitCount > unfit.Count ? $", and {unfitCount - unfit.Count} more" : "";
        var formats = RdbFormat.All.Where(other => other.Holds(features)).Select(other => other.Name);
        return new RdbException(
            $"The format {Format.Name} cannot hold {string.Join(", ", unfit)}{others}. Change those keys, or choose "
            + $"one of these formats: {string.Join(", ", formats)}");
    }

    private void WriteDatabase(RdbWriter output, int database)
    {
        var isSelected = false;
        foreach (var row in _getRows(database))
        {
            // A server with fewer databases, such as a node of a Redis Cluster, refuses even an empty one.
            if (!isSelected)
            {
                isSelected = true;
                output.WriteByte(RdbOpcode.SelectDb);
                output.WriteLength(database);
                output.WriteByte(RdbOpcode.ResizeDb); // Only a hint for the size of the server's tables.
                output.WriteLength(EstimateCounts(database).Keys);
                output.WriteLength(EstimateCounts(database).KeysWithExpiry);
            }

            if (row.ExpiresAtMs != 0)
            {
                output.WriteByte(RdbOpcode.ExpireTimeMs);
                output.WriteInt64(_view.Catalog.Clock.ToUnixMs(row.ExpiresAtMs));
            }

            var value = ValueSource.Of(_view, row);
            if (!Format.Holds(value.Features))
            {
                throw CreateUnfitError();
            }

            var type = output.GetEncoding(value);
            output.WriteByte(type);
            output.WriteString(row.Key.Span);
            if (!output.TryWriteValue(type, value))
            {
                throw new RdbException(
                    $"The key {Name(database, row)} is damaged: its length does not match its elements");
            }

            Volatile.Write(ref _writtenKeyCount, _writtenKeyCount + 1);
        }
    }
}
