using System.Text.Json;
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

    /// <summary>Streams all keys that the caller can read, in the shape of <see cref="KeysInfo"/>.</summary>
    public Task WriteKeysAsync(HttpContext context) => StreamObjectAsync(context, writer => writer.WriteKeysAsync());

    /// <summary>Streams all keys that the caller can read and their values, as a <see cref="StateInfo"/>.</summary>
    public Task WriteStateAsync(HttpContext context) =>
        StreamObjectAsync(context, writer => writer.WriteStateAsync(nodeStatus.Current));

    /// <summary>
    /// Takes a stream slot, waits until this node has caught up with the request's session token, opens a view, and
    /// runs <paramref name="writeResponse"/> on the thread pool.
    /// </summary>
    /// <param name="openView">
    /// Runs on the replication loop. Its second argument is whether the request has a session token, in which case the
    /// view must be a consistent prefix of the log.
    /// </param>
    /// <exception cref="ApiException">No slot is free, or the request's consistency level cannot be met.</exception>
    public async Task WithViewAsync(
        HttpContext context, Func<Replica, bool, StateView> openView, Func<StateView, Task> writeResponse)
    {
        var session = SessionToken.Read(context);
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
            await writeResponse(view!);
        }
        finally
        {
            _slots.Release();
        }
    }

    public void Dispose() => _slots.Dispose();

    // Streams a JSON object that consists of the given properties followed by the session token.
    private Task StreamObjectAsync(HttpContext context, Func<StateWriter, Task> writeProperties)
    {
        var caller = Caller.Authenticate(context);
        caller.Authorize("scan");
        var database = caller.SelectDatabase();
        return WithViewAsync(
            context, static (replica, hasSession) => replica.Views.OpenView(hasSession), WriteObjectAsync);

        async Task WriteObjectAsync(StateView view)
        {
            _ = caller.Refresh();
            caller.Authorize("scan");
            _ = caller.SelectDatabase();

            var token = SessionToken.Format(context, view.Token);
            var response = context.Response;
            response.ContentType = ApiJson.ContentType;
            response.Headers[ApiHeaders.SessionToken] = token;

            var options = new JsonWriterOptions { Encoder = ApiJson.Encoder };
            await using var json = new Utf8JsonWriter(response.BodyWriter, options);
            json.WriteStartObject();
            await writeProperties(new StateWriter(view, database, caller, json, context, time));
            json.WriteString("token"u8, token);
            json.WriteEndObject();
        }
    }
}
