using System.IO.Hashing;
using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Rdb;

/// <summary>
/// Writes the keys and the function libraries of a <see cref="StateView"/> as an RDB file. It holds one string or
/// stream node in memory at a time. One thread at a time may use it.
/// </summary>
/// <remarks>
/// A file starts with its version, and a server refuses all of it for one key that the version cannot hold. So a first
/// pass over the keys chooses or checks the format, before anything is written.
/// </remarks>
public sealed class RdbExport
{
    private const int MaxNamedKeys = 20;

    private readonly StateView _view;
    private readonly Func<int, IEnumerable<StateRow>> _getRows;
    private readonly (long Keys, long Expiring)[] _counts = new (long, long)[DatabaseCatalog.DatabaseCount];
    private readonly bool _hasFunctions;
    private long _writtenKeyCount;

    private RdbExport(StateView view, Func<int, IEnumerable<StateRow>> getRows, bool hasFunctions)
    {
        _view = view;
        _getRows = getRows;
        _hasFunctions = hasFunctions;
    }

    /// <summary>The format of the file.</summary>
    public RdbFormat Format { get; private set; } = RdbFormat.Latest;

    /// <summary>The number of keys in an export <see cref="OfAll"/>; otherwise 0.</summary>
    public long KeyCount => _counts.Sum(count => count.Keys);

    /// <summary>The number of keys that have been written so far. Any thread may read it.</summary>
    public long WrittenKeyCount => Volatile.Read(ref _writtenKeyCount);

    /// <summary>Prepares a file with all data, which takes a pass over the keys.</summary>
    /// <param name="format">Null for the oldest of Redis's formats that holds all keys.</param>
    /// <exception cref="RdbException">The format cannot hold some keys. The message names them.</exception>
    public static RdbExport OfAll(StateView view, RdbFormat? format)
    {
        var export = new RdbExport(view, database => view.Rows(database), hasFunctions: true);
        var features = RdbFeatures.None;
        var unfit = new List<string>();
        var unfitCount = 0L;
        for (var database = 0; database < DatabaseCatalog.DatabaseCount; database++)
        {
            foreach (var row in view.Rows(database, withStrings: false))
            {
                export._counts[database].Keys++;
                export._counts[database].Expiring += row.ExpiresAtMs == 0 ? 0 : 1;
                var needed = format == RdbFormat.Latest ? RdbFeatures.None : ValueSource.GetFeatures(view, row);
                features |= needed;
                if (format?.Holds(needed) == false && ++unfitCount <= MaxNamedKeys)
                {
                    unfit.Add(Describe(database, row, format.GetLacking(needed)));
                }
            }
        }

        export.Format = format ?? RdbFormat.GetOldest(features);
        if (unfitCount == 0)
        {
            return export;
        }

        var others = unfitCount > unfit.Count ? $", and {unfitCount - unfit.Count} more" : "";
        var formats = RdbFormat.All.Where(other => other.Holds(features)).Select(other => other.Name);
        throw new RdbException(
            $"The format {format!.Name} cannot hold {string.Join(", ", unfit)}{others}. Change those keys, or choose "
            + $"one of these formats: {string.Join(", ", formats)}");
    }

    /// <summary>Prepares a file with the changed keys, and the function libraries if they have changed.</summary>
    public static RdbExport OfChanges(StateView view, ChangedKeys changes) =>
        new(view, changes.Rows, changes.HasFunctionChanges);

    /// <summary>Prepares a file with only the function libraries.</summary>
    public static RdbExport OfFunctions(StateView view) =>
        new(view, static _ => [], hasFunctions: true) { Format = RdbFormat.GetOldest(RdbFeatures.None) };

    /// <summary>Writes the file. Call it only once.</summary>
    /// <param name="sink">Receives the file in pieces of under 64 KiB. To cancel, it throws.</param>
    /// <exception cref="RdbException">A value is damaged.</exception>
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
        WriteAuxField(output, "ctime"u8, _view.NowMs / 1_000);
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
                output.WriteByte(RdbOpcode.ResizeDb);
                output.WriteLength(_counts[database].Keys);
                output.WriteLength(_counts[database].Expiring);
            }

            if (row.ExpiresAtMs != 0)
            {
                output.WriteByte(RdbOpcode.ExpireTimeMs);
                output.WriteInt64(row.ExpiresAtMs);
            }

            var value = ValueSource.Of(_view, row);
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
