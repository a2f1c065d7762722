using System.Text.Json;
using System.Text.Unicode;
using KvStore.Node.Replication;
using KvStore.Storage;
using KvStore.Transport;

namespace KvStore.Node.Http;

/// <summary>
/// Serves the requests that scan the whole store. Each response is streamed from one consistent view without copying
/// the store into memory, and only a few run at a time (the Bounded Resources invariant).
/// </summary>
internal sealed class StateStreamer(ReplicationLoop loop, NodeStatus nodeStatus, TimeProvider time) : IDisposable
{
    private const int MaxConcurrentStreams = 2;

    private readonly SemaphoreSlim _slots = new(MaxConcurrentStreams);

    /// <summary>Opens a view of the store. Runs on the replication loop.</summary>
    /// <param name="hasSession">
    /// Whether the request has a session token, in which case the view must be a consistent prefix of the log.
    /// </param>
    public delegate StateView ViewFactory(Replica replica, bool hasSession);

    /// <summary>Streams all keys that the caller can read, in the shape of <see cref="KeysInfo"/>.</summary>
    public Task WriteKeysAsync(HttpContext context) => StreamObjectAsync(context, WriteKeysPropertiesAsync);

    /// <summary>Streams all keys that the caller can read and their values, as a <see cref="StateInfo"/>.</summary>
    public Task WriteStateAsync(HttpContext context) => StreamObjectAsync(context, WriteStatePropertiesAsync);

    /// <summary>
    /// Takes a stream slot, waits until this node has caught up with the request's session token, opens a view, and
    /// runs <paramref name="writeResponse"/> on the thread pool.
    /// </summary>
    /// <exception cref="ApiException">No slot is free, or the request's consistency level cannot be met.</exception>
    public async Task WithViewAsync(
        HttpContext context, ViewFactory openView, Func<StateView, HttpContext, Task> writeResponse)
    {
        var session = SessionToken.Read(context);
        if (context.Request.Query.ContainsKey("latest"))
        {
            throw new ApiException(ApiProblem.Unprocessable(
                "The parameter 'latest' is supported only for a single key. Use GET /keys/{key}?latest=true."));
        }

        if (!_slots.Wait(0, CancellationToken.None))
        {
            throw new ApiException(ApiProblem.Unavailable(
                $"This node is already serving {MaxConcurrentStreams} scans of the whole store. Retry in a moment."));
        }

        try
        {
            var (outcome, openedView) =
                await loop.ReadAfterAsync(session ?? default, replica => openView(replica, session is not null));
            using var view = openedView;
            SessionToken.ThrowIfReadFailed(outcome, session ?? default, context);
            await Task.Yield(); // Read the disk on the thread pool, never on a socket thread (see SocketThreads).
            await writeResponse(view!, context);
        }
        finally
        {
            _slots.Release();
        }
    }

    public void Dispose() => _slots.Dispose();

    private static BinaryKeyInfo DescribeBinaryKey(StateRow row, long version)
    {
        var isString = row.Type == DataType.String;
        var (text, base64) = isString ? ApiJson.ToTextOrBase64(row.Value.Span) : default;
        var typeName = isString ? null : CollectionJson.GetTypeName(row.Type);
        return new BinaryKeyInfo(Convert.ToBase64String(row.Key.Span), text, base64, typeName, version);
    }

    // Streams a JSON object that consists of the given properties followed by the session token.
    private Task StreamObjectAsync(
        HttpContext context, Func<ReadableKeys, Utf8JsonWriter, HttpContext, Task> writeProperties)
    {
        var caller = Caller.Authenticate(context);
        caller.Authorize("scan");
        var database = caller.SelectDatabase();
        return WithViewAsync(
            context, static (replica, hasSession) => replica.Views.OpenView(hasSession), WriteObjectAsync);

        async Task WriteObjectAsync(StateView view, HttpContext httpContext)
        {
            var token = view.Token.ToString();
            var response = httpContext.Response;
            response.ContentType = ApiJson.ContentType;
            response.Headers[ApiHeaders.SessionToken] = token;

            var options = new JsonWriterOptions { Encoder = ApiJson.Encoder };
            await using var json = new Utf8JsonWriter(response.BodyWriter, options);
            json.WriteStartObject();
            await writeProperties(new ReadableKeys(view, database, caller), json, httpContext);
            json.WriteString("token"u8, token);
            json.WriteEndObject();
        }
    }

    private async Task WriteKeysPropertiesAsync(ReadableKeys keys, Utf8JsonWriter json, HttpContext context)
    {
        json.WriteStartArray("keys"u8);
        await WriteRowsAsync(json, context, keys.Scan(isText: true), row => json.WriteStringValue(row.Key.Span));
        json.WriteEndArray();

        if (keys.HasSeenBinaryKey)
        {
            json.WriteStartArray("keys_base64"u8);
            await WriteRowsAsync(
                json, context, keys.Scan(isText: false), row => json.WriteBase64StringValue(row.Key.Span));
            json.WriteEndArray();
        }
    }

    // Each object-valued property is a separate pass over the view, so nothing has to be buffered.
    private async Task WriteStatePropertiesAsync(ReadableKeys keys, Utf8JsonWriter json, HttpContext context)
    {
        var keyCount = 0L;
        var hasBinaryValues = false;
        var hasCollections = false;
        json.WriteStartObject("store"u8);
        await WriteRowsAsync(json, context, keys.Scan(isText: true, withStrings: true), WriteTextValueAsync);
        json.WriteEndObject();

        if (hasBinaryValues)
        {
            var rows = keys.Scan(isText: true, withStrings: true)
                .Where(row => row.Type == DataType.String && !Utf8.IsValid(row.Value.Span));
            json.WriteStartObject("store_base64"u8);
            await WriteRowsAsync(json, context, rows, row => WriteStringAsync(json, context, row, isText: false));
            json.WriteEndObject();
        }

        if (hasCollections)
        {
            var rows = keys.Scan(isText: true)
                .Where(row => row.Type is not (DataType.String or DataType.ChunkedString));
            json.WriteStartObject("types"u8);
            await WriteRowsAsync(
                json, context, rows, row => json.WriteString(row.Key.Span, CollectionJson.GetTypeName(row.Type)));
            json.WriteEndObject();
        }

        json.WriteNumber("keys_count"u8, keyCount);
        if (nodeStatus.Current is { IsLeader: false } status)
        {
            json.WriteString("follower_id"u8, status.NodeId);
        }

        json.WriteStartObject("versions"u8);
        await WriteRowsAsync(
            json, context, keys.Scan(isText: true), row => json.WriteNumber(row.Key.Span, keys.GetVersion(row)));
        json.WriteEndObject();

        if (keys.HasSeenBinaryKey)
        {
            var rows = keys.Scan(isText: false, withStrings: true);
            json.WriteStartArray("binary_keys"u8);
            await WriteRowsAsync(
                json, context, rows, row => ApiJson.Write(json, DescribeBinaryKey(row, keys.GetVersion(row))));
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
                return WriteStringAsync(json, context, row, isText: true);
            }

            return ValueTask.CompletedTask;
        }
    }

    private ValueTask WriteStringAsync(Utf8JsonWriter json, HttpContext context, StateRow row, bool isText)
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

    private Task WriteRowsAsync(
        Utf8JsonWriter json, HttpContext context, IEnumerable<StateRow> rows, Action<StateRow> writeRow) =>
        WriteRowsAsync(json, context, rows, row =>
        {
            writeRow(row);
            return ValueTask.CompletedTask;
        });

    private async Task WriteRowsAsync(
        Utf8JsonWriter json, HttpContext context, IEnumerable<StateRow> rows, Func<StateRow, ValueTask> writeRow)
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

    /// <summary>The keys of one database in a view that a caller may read.</summary>
    private sealed class ReadableKeys(StateView view, int database, Caller caller)
    {
        /// <summary>Whether a scan has passed a key that is not text. If none has, a scan for them is futile.</summary>
        public bool HasSeenBinaryKey { get; private set; }

        /// <summary>Enumerates either the text keys or all others.</summary>
        /// <param name="withStrings">Whether the rows must have the whole values of strings.</param>
        public IEnumerable<StateRow> Scan(bool isText, bool withStrings = false)
        {
            foreach (var row in view.Rows(database, withStrings).Where(row => caller.CanRead(row.Key)))
            {
                var isTextKey = Limits.IsTextKey(row.Key.Span);
                HasSeenBinaryKey |= !isTextKey;
                if (isTextKey == isText)
                {
                    yield return withStrings ? view.WithWholeString(row) : row;
                }
            }
        }

        /// <summary>Returns the index that <see cref="Precondition.WithVersion"/> gives a read of the row.</summary>
        public long GetVersion(StateRow row) => Math.Max(row.Index, view.Catalog.GetAssignedIndex(database));
    }
}
