using System.Text.Json;
using System.Text.Unicode;
using KvStore.Node.Replication;
using KvStore.Storage;

namespace KvStore.Node.Http;

/// <summary>
/// Answers that need every key: from one consistent view, a bounded number at a time, with no copy of the store in
/// memory (BOUNDED).
/// </summary>
internal sealed class StateStreamer(ReplicationLoop loop) : IDisposable
{
    private const int StreamsMax = 2;
    private const int FlushBytes = 32 << 10;

    // Others wait for the place of a client that does not read.
    private static readonly TimeSpan StallLimit = TimeSpan.FromSeconds(10);

    private readonly SemaphoreSlim _streams = new(StreamsMax);

    /// <summary><c>{"keys":[…]}</c></summary>
    public Task WriteKeysAsync(HttpContext context) => StreamAsync(context, async (view, json) =>
    {
        json.WriteStartArray("keys"u8);
        await WriteAllAsync(json, context, view.Rows(), row => json.WriteStringValue(row.Key.Span));
        json.WriteEndArray();
    });

    /// <summary><c>{"store":{…},"keys_count":n,"versions":{…}}</c>, read in several passes over one view.</summary>
    public Task WriteStateAsync(HttpContext context) => StreamAsync(context, async (view, json) =>
    {
        var count = 0L;
        var textCount = 0L;
        var collections = 0L;
        json.WriteStartObject("store"u8);
        await WriteAllAsync(json, context, view.Rows(), row =>
        {
            count++;
            collections += row.Type == DataType.String ? 0 : 1;
            if (row.Type == DataType.String && Utf8.IsValid(row.Value.Span))
            {
                json.WriteString(row.Key.Span, row.Value.Span);
                textCount++;
            }
            else
            {
                json.WriteNull(row.Key.Span);
            }
        });
        json.WriteEndObject();
        if (textCount + collections < count)
        {
            json.WriteStartObject("store_base64"u8);
            var others = view.Rows().Where(row => row.Type == DataType.String && !Utf8.IsValid(row.Value.Span));
            await WriteAllAsync(json, context, others, row => json.WriteBase64String(row.Key.Span, row.Value.Span));
            json.WriteEndObject();
        }

        if (collections > 0)
        {
            json.WriteStartObject("types"u8);
            var others = view.Rows().Where(row => row.Type != DataType.String);
            await WriteAllAsync(
                json, context, others, row => json.WriteString(row.Key.Span, CollectionJson.GetTypeName(row.Type)));
            json.WriteEndObject();
        }

        json.WriteNumber("keys_count"u8, count);
        if (loop.Status is { IsLeader: false } follower)
        {
            json.WriteString("follower_id"u8, follower.NodeId);
        }

        json.WriteStartObject("versions"u8);
        await WriteAllAsync(json, context, view.Rows(), row => json.WriteNumber(row.Key.Span, row.Index));
        json.WriteEndObject();
    });

    /// <summary>Answers from a view that is opened for the answer.</summary>
    /// <param name="open">
    /// Opens it, on the loop; whether it is for a session, whose past it must hold and nothing out of order.
    /// </param>
    public async Task WithViewAsync(
        HttpContext context, Func<Replica, bool, StateView> open, Func<StateView, HttpContext, Task> answer)
    {
        var after = SessionToken.Read(context);
        ApiException.ThrowIf(
            context.Request.Query.ContainsKey("latest"),
            ApiProblem.Unprocessable(
                "The latest value can be asked for of one key alone: GET /keys/{key}?latest=true."));
        ApiException.ThrowIf(
            !_streams.Wait(0, CancellationToken.None),
            ApiProblem.Unavailable(
                $"{StreamsMax} answers with the whole state are being sent already: try again in a moment."));
        try
        {
            var (outcome, opened) =
                await loop.ReadAfterAsync(after ?? default, replica => open(replica, after is not null));
            using var view = opened;
            SessionToken.ThrowIfReadFailed(outcome, after ?? default, context, loop);
            await Task.Yield(); // The other clients of this thread do not wait for it; see SocketThreads.
            await answer(view!, context);
        }
        finally
        {
            _streams.Release();
        }
    }

    public void Dispose() => _streams.Dispose();

    private Task StreamAsync(HttpContext context, Func<StateView, Utf8JsonWriter, Task> write)
    {
        var caller = Caller.Authenticate(context);
        caller.Authorize("scan");
        return WithViewAsync(
            context,
            static (replica, isSession) => replica.OpenView(isPrefix: isSession),
            async (view, _) =>
            {
                view.KeyFilter = caller.IsRestricted ? caller.CanRead : null;
                var token = view.Token.ToString();
                context.Response.ContentType = "application/json; charset=utf-8";
                context.Response.Headers[SessionToken.HeaderName] = token;
                await using var json = new Utf8JsonWriter(
                    context.Response.BodyWriter, new JsonWriterOptions { Encoder = ApiJson.Encoder });
                json.WriteStartObject();
                await write(view, json);
                json.WriteString("token"u8, token);
                json.WriteEndObject();
            });
    }

    private static async Task WriteAllAsync(
        Utf8JsonWriter json, HttpContext context, IEnumerable<StateRow> rows, Action<StateRow> write)
    {
        foreach (var row in rows)
        {
            write(row);

            // The JSON writer hands what is beyond a few KiB to the body's writer, which keeps it until it is flushed.
            if (json.BytesPending + context.Response.BodyWriter.UnflushedBytes > FlushBytes)
            {
                await json.FlushAsync(context.RequestAborted);
                await FlushAsync(context);
            }
        }
    }

    /// <summary>Sends what is written, and gives up a client that does not read.</summary>
    public static async Task FlushAsync(HttpContext context)
    {
        var flush = context.Response.BodyWriter.FlushAsync(context.RequestAborted).AsTask();
        try
        {
            await flush.WaitAsync(StallLimit);
        }
        catch (TimeoutException)
        {
            context.Abort();
            await flush; // It ends with the connection.
        }
    }
}
