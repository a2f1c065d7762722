using System.Text.Json;
using System.Text.Unicode;
using KvStore.Node.Replication;
using KvStore.Storage;
using KvStore.Transport;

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
        await WriteValuesAsync(isText: true, WriteTextValueAsync);
        json.WriteEndObject();

        if (hasBinaryValues)
        {
            json.WriteStartObject("store_base64"u8);
            await WriteValuesAsync(isText: true, WriteBinaryValueAsync);
            json.WriteEndObject();
        }

        if (hasCollections)
        {
            var rows = Scan(isText: true).Where(row => !row.Type.IsString);
            json.WriteStartObject("types"u8);
            await WriteRowsAsync(rows, row => json.WriteString(row.Key.Span, row.Kind.ApiName));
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
            json.WriteStartArray("binary_keys"u8);
            await WriteValuesAsync(isText: false, WriteBinaryKeyAsync);
            json.WriteEndArray();
        }

        ValueTask WriteTextValueAsync(StateRow row)
        {
            keyCount++;
            if (!row.Type.IsInline)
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
                return WriteStringAsync(row.Key.Span, row, isText: true);
            }

            return ValueTask.CompletedTask;
        }
    }

    private ValueTask WriteBinaryValueAsync(StateRow row) =>
        row.Type.IsInline && !Utf8.IsValid(row.Value.Span)
            ? WriteStringAsync(row.Key.Span, row, isText: false)
            : ValueTask.CompletedTask;

    /// <summary>Writes a <see cref="BinaryKeyInfo"/>, whose value may be too large to serialize in one piece.</summary>
    private async ValueTask WriteBinaryKeyAsync(StateRow row)
    {
        json.WriteStartObject();
        json.WriteBase64String("key_base64"u8, row.Key.Span);
        if (row.Type.IsInline)
        {
            var isText = Utf8.IsValid(row.Value.Span);
            await WriteStringAsync(isText ? "value"u8 : "value_base64"u8, row, isText);
        }
        else
        {
            json.WriteString("type"u8, row.Kind.ApiName);
        }

        json.WriteNumber("version"u8, GetVersion(row));
        json.WriteEndObject();
    }

    private ValueTask WriteStringAsync(ReadOnlySpan<byte> name, StateRow row, bool isText)
    {
        json.WritePropertyName(name);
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

    // Passes each row on with the whole value of a string.
    private Task WriteValuesAsync(bool isText, Func<StateRow, ValueTask> writeRow) => WriteRowsAsync(
        Scan(isText, withStrings: true),
        row => row.Type.IsChunked ? WriteChunkedStringAsync(row, writeRow) : writeRow(row));

    private async ValueTask WriteChunkedStringAsync(StateRow row, Func<StateRow, ValueTask> writeRow)
    {
        var memory = HttpMemory.Of(context);
        var bytes = StateView.GetChunkedStringBytes(row);
        if (!memory.TryHoldResponse(bytes))
        {
            // A failure then ends the connection, and is not appended to a part of the response.
            await StreamingResponse.SendOrAbortAsync(context, time, json);
            await memory.ReserveResponseAsync(bytes, context.RequestAborted);
        }

        var whole = view.WithWholeString(row);
        memory.OnSendingResponse();
        await writeRow(whole);
        memory.ReleaseResponse();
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
            await StreamingResponse.SendIfFullAsync(context, time, json);
        }
    }

    /// <summary>Enumerates either the text keys or all others.</summary>
    /// <param name="withStrings">Whether the rows must have the values of strings that are not chunked.</param>
    private IEnumerable<StateRow> Scan(bool isText, bool withStrings = false)
    {
        foreach (var row in view.Rows(database, withStrings).Where(row => caller.CanRead(row.Key)))
        {
            var isTextKey = Limits.IsTextKey(row.Key.Span);
            _hasSeenBinaryKey |= !isTextKey;
            if (isTextKey == isText)
            {
                yield return row;
            }
        }
    }

    /// <summary>Returns the index that <see cref="Precondition.WithVersion"/> gives a read of the row.</summary>
    private long GetVersion(StateRow row) => Math.Max(row.Index, view.Catalog.GetAssignedIndex(database));
}
