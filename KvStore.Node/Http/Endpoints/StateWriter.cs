using System.Text.Json;
using System.Text.Unicode;
using KvStore.Node.Replication;
using KvStore.Storage;

namespace KvStore.Node.Http;

/// <summary>Streams the keys of one database that a caller may read, as the properties of a JSON object.</summary>
internal sealed class StateWriter(
    StateView view, int database, Caller caller, Utf8JsonWriter json, HttpContext context, TimeProvider time)
{
    private bool _hasSeenBinaryKey; // Until a scan has passed a key that is not text, a scan for them is futile.

    /// <summary>Writes the properties of <see cref="KeysInfo"/>, except for the token.</summary>
    public async Task WriteKeysAsync()
    {
        json.WriteStartArray("keys"u8);
        await WriteRowsAsync(Scan(isText: true), row => json.WriteStringValue(row.Key.Span));
        json.WriteEndArray();

        if (_hasSeenBinaryKey)
        {
            json.WriteStartArray("keys_base64"u8);
            await WriteRowsAsync(Scan(isText: false), row => json.WriteBase64StringValue(row.Key.Span));
            json.WriteEndArray();
        }
    }

    /// <summary>Writes the properties of <see cref="StateInfo"/>, except for the token.</summary>
    /// <remarks>Each object-valued property is a separate pass over the view, so nothing has to be buffered.</remarks>
    public async Task WriteStateAsync(ReplicaStatus status)
    {
        var keyCount = 0L;
        var hasBinaryValues = false;
        var hasCollections = false;
        json.WriteStartObject("store"u8);
        await WriteRowsAsync(Scan(isText: true, withStrings: true), WriteTextValueAsync);
        json.WriteEndObject();

        if (hasBinaryValues)
        {
            var rows = Scan(isText: true, withStrings: true)
                .Where(row => row.Type == DataType.String && !Utf8.IsValid(row.Value.Span));
            json.WriteStartObject("store_base64"u8);
            await WriteRowsAsync(rows, row => WriteStringAsync(row, isText: false));
            json.WriteEndObject();
        }

        if (hasCollections)
        {
            var rows = Scan(isText: true).Where(row => row.Type is not (DataType.String or DataType.ChunkedString));
            json.WriteStartObject("types"u8);
            await WriteRowsAsync(rows, row => json.WriteString(row.Key.Span, CollectionJson.GetTypeName(row.Type)));
            json.WriteEndObject();
        }

        json.WriteNumber("keys_count"u8, keyCount);
        if (!status.IsLeader)
        {
            json.WriteString("follower_id"u8, status.NodeId);
        }

        json.WriteStartObject("versions"u8);
        await WriteRowsAsync(Scan(isText: true), row => json.WriteNumber(row.Key.Span, GetVersion(row)));
        json.WriteEndObject();

        if (_hasSeenBinaryKey)
        {
            var rows = Scan(isText: false, withStrings: true);
            json.WriteStartArray("binary_keys"u8);
            await WriteRowsAsync(rows, row => ApiJson.Write(json, DescribeBinaryKey(row)));
            json.WriteEndArray();
        }

        ValueTask WriteTextValueAsync(StateRow row)
        {
            keyCount++;
            if (row.Type != DataType.String)
            {
                hasCollections = true;
                json.WriteNull(row.Key.Span);
            }
            else if (!Utf8.IsValid(row.Value.Span))
            {
                hasBinaryValues = true;
                json.WriteNull(row.Key.Span);
            }
            else
            {
                return WriteStringAsync(row, isText: true);
            }

            return ValueTask.CompletedTask;
        }
    }

    private ValueTask WriteStringAsync(StateRow row, bool isText)
    {
        json.WritePropertyName(row.Key.Span);
        if (row.Value.Length > Limits.LargeBytes)
        {
            return LargeValueJson.WriteValueAsync(context, json, row.Value, isText, time);
        }

        if (isText)
        {
            json.WriteStringValue(row.Value.Span);
        }
        else
        {
            json.WriteBase64StringValue(row.Value.Span);
        }

        return ValueTask.CompletedTask;
    }

    private Task WriteRowsAsync(IEnumerable<StateRow> rows, Action<StateRow> writeRow) =>
        WriteRowsAsync(rows, row =>
        {
            writeRow(row);
            return ValueTask.CompletedTask;
        });

    private async Task WriteRowsAsync(IEnumerable<StateRow> rows, Func<StateRow, ValueTask> writeRow)
    {
        foreach (var row in rows)
        {
            await writeRow(row);

            // Utf8JsonWriter holds only a few KiB itself. The rest accumulates in the body writer until it is sent.
            var bufferedBytes = json.BytesPending + context.Response.BodyWriter.UnflushedBytes;
            if (bufferedBytes > StreamingResponse.SendThresholdBytes)
            {
                await json.FlushAsync(context.RequestAborted);
                await StreamingResponse.SendOrAbortAsync(context, time);
            }
        }
    }

    private BinaryKeyInfo DescribeBinaryKey(StateRow row)
    {
        var isString = row.Type == DataType.String;
        var (text, base64) = isString ? ApiJson.ToTextOrBase64(row.Value.Span) : default;
        var typeName = isString ? null : CollectionJson.GetTypeName(row.Type);
        return new BinaryKeyInfo(Convert.ToBase64String(row.Key.Span), text, base64, typeName, GetVersion(row));
    }

    /// <summary>Enumerates either the text keys or all others.</summary>
    /// <param name="withStrings">Whether the rows must have the whole values of strings.</param>
    private IEnumerable<StateRow> Scan(bool isText, bool withStrings = false)
    {
        foreach (var row in view.Rows(database, withStrings).Where(row => caller.CanRead(row.Key)))
        {
            var isTextKey = Limits.IsTextKey(row.Key.Span);
            _hasSeenBinaryKey |= !isTextKey;
            if (isTextKey == isText)
            {
                yield return withStrings ? view.WithWholeString(row) : row;
            }
        }
    }

    /// <summary>Returns the index that <see cref="Precondition.WithVersion"/> gives a read of the row.</summary>
    private long GetVersion(StateRow row) => Math.Max(row.Index, view.Catalog.GetAssignedIndex(database));
}
