using System.Collections.Concurrent;
using System.Net;
using System.Net.Http.Json;
using System.Net.Sockets;
using System.Text.Json;
using KvStore.Tests.Integration;

namespace KvStore.SystemTests.Crash;

/// <summary>
/// Clients that read the latest value, write, replace what they have read, and count, all on a few keys and through
/// every fault; and readers with a session at any node. They remember what they asked and heard, and when.
/// </summary>
internal sealed class LinearizabilityWorkload(IClusterEndpoints cluster, string name, int seed) : IAsyncDisposable
{
    private const int Clients = 8;
    private const int Keys = 4; // The first is counted.
    private const int PauseMaxMs = 40;

    private static readonly TimeSpan AnswerLimit = TimeSpan.FromSeconds(6);

    private readonly HttpClient _http = cluster.CreateClient(AnswerLimit);
    private readonly ConcurrentQueue<Operation> _operations = [];
    private readonly ConcurrentQueue<string> _faults = [];
    private Task _clients = Task.CompletedTask;
    private long _clock;
    private volatile bool _isEnded;

    /// <summary>How many operations have an answer, and how many are open.</summary>
    public string Summary =>
        $"{_operations.Count(operation => operation.CompletedAt is not null)} operations with an answer, "
            + $"{_operations.Count(operation => operation.CompletedAt is null)} without";

    public void Start() =>
        _clients = Task.WhenAll(
            Enumerable.Range(0, Clients).Select(client => RunAsync(client, new Random((seed * Clients) + client))));

    /// <summary>What no order of the operations explains, and what a session was shown that it must not see.</summary>
    public IEnumerable<string> FindViolations() =>
        _faults.Concat(_operations
            .GroupBy(operation => operation.Key)
            .Select(LinearizabilityChecker.FindViolation)
            .OfType<string>());

    public async ValueTask DisposeAsync()
    {
        _isEnded = true;
        await _clients;
        _http.Dispose();
    }

    private async Task RunAsync(int client, Random random)
    {
        var node = Cluster.Nodes[0];
        var known = new Dictionary<string, (string Tag, string Value)>();
        var seen = 0L;
        var token = (string?)null;
        for (var number = 0; !_isEnded; number++)
        {
            var key = $"{name}{random.Next(Keys)}";
            var isCounter = key == $"{name}0";
            var value = $"{client} {number}";
            var begunAt = Interlocked.Increment(ref _clock);
            var act = random.Next(3) == 0 ? OperationKind.Read
                : isCounter ? OperationKind.Increment
                : known.ContainsKey(key) ? OperationKind.CompareAndSet
                : OperationKind.Write;
            var expected = act == OperationKind.CompareAndSet ? known[key] : default;
            var answer = act switch
            {
                OperationKind.Read => await SendAsync(node, HttpMethod.Get, $"/keys/{key}?latest=true", null, null),
                OperationKind.Increment => await CountAsync(node, key),
                _ => await SendAsync(node, HttpMethod.Post, "/keys", new { key, value }, expected.Tag),
            };
            var operation =
                new Operation(key, act, act == OperationKind.Read ? null : value, expected.Value, begunAt, null);
            switch (answer)
            {
                case { IsNowhere: true }:
                case { IsOpen: true } when act == OperationKind.Read:
                    node = Cluster.Nodes[random.Next(Cluster.Nodes.Count)];
                    break;
                case { IsOpen: true }:
                    _operations.Enqueue(operation);
                    node = Cluster.Nodes[random.Next(Cluster.Nodes.Count)];
                    break;
                default:
                    _operations.Enqueue(operation with
                    {
                        Value = act is OperationKind.Read or OperationKind.Increment ? answer.Value : value,
                        CompletedAt = Interlocked.Increment(ref _clock),
                        ConditionFailed = answer.IsRefused,
                    });
                    break;
            }

            known.Remove(key);
            if (answer is { Tag: { } tag, IsRefused: false } && !isCounter)
            {
                known[key] = (tag, act == OperationKind.Read ? answer.Value! : value);
            }

            (seen, token) = await ReadInSessionAsync(Cluster.Nodes[random.Next(Cluster.Nodes.Count)], seen, token);
            await Task.Delay(random.Next(PauseMaxMs));
        }
    }

    // SESSION: a counter never goes back for who has seen it.
    private async Task<(long Seen, string? Token)> ReadInSessionAsync(string node, long seen, string? token)
    {
        var answer = await SendAsync(
            node, HttpMethod.Get, $"/keys/{name}0{(token is null ? "" : $"?after={token}")}", null, null);
        if (answer is not { Value: { } text, Token: { } newest })
        {
            return answer.IsSessionLost ? default : (seen, token);
        }

        var now = long.Parse(text);
        if (now < seen)
        {
            _faults.Enqueue($"SESSION: {node} shows {now} after {token}, when {seen} had been seen.");
        }

        return (now, newest);
    }

    private async Task<Answer> SendAsync(string node, HttpMethod method, string path, object? body, string? tag)
    {
        using var request = new HttpRequestMessage(method, new Uri(cluster.GetHttpAddress(node), path));
        request.Content = body is null ? null : JsonContent.Create(body);
        request.Headers.TryAddWithoutValidation("If-Match", tag is null ? [] : [tag]);
        try
        {
            using var response = await _http.SendAsync(request);
            var json = JsonDocument.Parse(await response.Content.ReadAsStringAsync()).RootElement;
            var newest = response.Headers.ETag?.ToString();
            return response.StatusCode switch
            {
                HttpStatusCode.OK when method == HttpMethod.Get => new(Text("value"), newest, Text("token")),
                HttpStatusCode.OK =>
                    new(null, newest, Text("token"), IsOpen: !json.GetProperty("committed").GetBoolean()),
                HttpStatusCode.NotFound => new(null, null, null),
                HttpStatusCode.PreconditionFailed => new(null, null, null, IsRefused: true),
                HttpStatusCode.Gone => new(null, null, null, IsNowhere: true, IsSessionLost: true),
                _ => new(null, null, null, IsNowhere: Text("outcome") != "unknown", IsOpen: true),
            };

            string? Text(string member) => json.TryGetProperty(member, out var found) ? found.GetString() : null;
        }
        catch (HttpRequestException e)
            when (e.InnerException is SocketException { SocketErrorCode: SocketError.ConnectionRefused })
        {
            return new(null, null, null, IsNowhere: true);
        }
        catch (Exception e) when (NetworkFailure.Matches(e) || e is JsonException)
        {
            return new(null, null, null, IsOpen: true);
        }
    }

    private async Task<Answer> CountAsync(string node, string key)
    {
        try
        {
            using var redis = await cluster.ConnectRedisAsync(node).WaitAsync(AnswerLimit);
            var reply = await redis.ExecuteAsync($"INCR {key}").WaitAsync(AnswerLimit);
            return reply[0] == ':' ? new(reply[1..], null, null)
                : new(
                    null,
                    null,
                    null,
                    IsNowhere: reply[0] == '-' && !reply.StartsWith("-UNKNOWN", StringComparison.Ordinal),
                    IsOpen: true);
        }
        catch (SocketException)
        {
            return new(null, null, null, IsNowhere: true);
        }
        catch (Exception e) when (NetworkFailure.Matches(e))
        {
            return new(null, null, null, IsOpen: true);
        }
    }

    /// <param name="IsNowhere">Nothing came of it.</param>
    /// <param name="IsOpen">Nobody knows.</param>
    private sealed record Answer(
        string? Value, string? Tag, string? Token, bool IsRefused = false, bool IsNowhere = false, bool IsOpen = false,
        bool IsSessionLost = false);
}
