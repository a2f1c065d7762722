using System.Collections.Concurrent;
using System.Net;
using System.Net.Http.Json;
using System.Net.Sockets;
using System.Text.Json;

namespace KvStore.SystemTests.Crash;

/// <summary>
/// HTTP and Redis clients that issue linearizable reads, writes, compare-and-sets and increments on the same few keys,
/// and record the history for the <see cref="LinearizabilityChecker"/>. Each HTTP client also checks that its session
/// reads are monotonic.
/// </summary>
internal sealed class LinearizabilityWorkload(ProcessCluster cluster, string keyPrefix, int seed) : IAsyncDisposable
{
    private const int ClientCount = 10;
    private const int HttpClientCount = 5;
    private const int ReaderCount = 3;
    private const int MinConsecutiveReaderReads = 50;
    private const int KeyCount = 4;
    private const int MaxThinkTimeMs = 40;
    private const int OperationsPerConnection = 1_000; // A RedisClient has a limited lifetime.

    // Longer than any history, but a node that went by its wall clock would expire the key after the largest jump.
    private const string Ttl = "EX 1800";

    private static readonly TimeSpan RequestTimeout = TimeSpan.FromSeconds(6);

    private readonly ConcurrentQueue<Operation> _history = [];
    private readonly ConcurrentQueue<string> _sessionViolations = [];
    private Task _clients = Task.CompletedTask;
    private long _logicalClock;
    private int _redisReadCount;
    private int _readerReadCount;
    private int _consecutiveReaderReads;
    private volatile bool _isStopping;

    private enum Status
    {
        Succeeded,
        ConditionFailed,
        Rejected,
        SessionLost,
        Unknown,
    }

    /// <summary>The number of operations with a known and with an unknown outcome.</summary>
    public string Summary =>
        $"{_history.Count(operation => operation.CompletedAt is not null)} completed operations, "
        + $"{_history.Count(operation => operation.CompletedAt is null)} with an unknown outcome, "
        + $"{_redisReadCount} Redis reads on the leader, {_readerReadCount} through the reader endpoint";

    // This key is only read and incremented.
    private string CounterKey => $"{keyPrefix}0";

    public void Start() => _clients = Task.WhenAll(Enumerable.Range(0, ClientCount).Select(client =>
    {
        var random = new Random((seed * ClientCount) + client);
        return client < HttpClientCount ? RunHttpClientAsync(client, random) : RunRedisClientAsync(client, random);
    }));

    /// <summary>Adds clients of a proxy's reader endpoint. Call it after <see cref="Start"/>.</summary>
    public void StartReaders(int port) => _clients = Task.WhenAll(Enumerable.Range(0, ReaderCount)
        .Select(reader => RunReaderAsync(port, new Random((seed * ReaderCount) + reader)))
        .Append(_clients));

    /// <summary>
    /// Waits until the reader endpoint answers every read, and followers serve it. Failed reads are in no history, and
    /// those on the leader prove nothing about followers.
    /// </summary>
    public async Task WaitForReadersAsync()
    {
        Volatile.Write(ref _consecutiveReaderReads, 0);
        var calls = long.MaxValue;
        await Eventually.IsTrueAsync("followers to serve the reader endpoint", async () =>
        {
            var before = calls;
            calls = await FollowerCalls.CountAsync(cluster, "eval_ro");
            return calls > before;
        });
        await Eventually.IsTrueAsync(
            "the reader endpoint to answer every read",
            () => Task.FromResult(Volatile.Read(ref _consecutiveReaderReads) >= MinConsecutiveReaderReads));
    }

    /// <summary>Returns a description of every violation of linearizability or of monotonic reads.</summary>
    public IEnumerable<string> FindViolations() => _sessionViolations.Concat(
        _history.GroupBy(operation => operation.Key).Select(LinearizabilityChecker.FindViolation).OfType<string>());

    public async ValueTask DisposeAsync()
    {
        _isStopping = true;
        await _clients;
    }

    private async Task RunHttpClientAsync(int client, Random random)
    {
        var node = cluster.Leader;
        var lastSeen = new Dictionary<string, (string ETag, string Value)>();
        var session = default(Session);
        for (var sequence = 0; !_isStopping; sequence++)
        {
            var key = $"{keyPrefix}{random.Next(KeyCount)}";
            var kind = key == CounterKey // Only Redis has an increment.
                ? OperationKind.Read
                : PickKind(random, key, canCompare: lastSeen.ContainsKey(key));
            var value = kind == OperationKind.Read ? null : $"{client} {sequence}";
            var expected = kind == OperationKind.CompareAndSet ? lastSeen[key] : default;
            var operation = new Operation(key, kind, value, expected.Value, Tick(), CompletedAt: null);
            var response = kind == OperationKind.Read
                ? await SendAsync(node, HttpMethod.Get, $"/keys/{key}?latest=true")
                : await SendAsync(node, HttpMethod.Post, "/keys", new { key, value }, expected.ETag);
            if (!Record(operation, response))
            {
                node = cluster.PickNode(random);
            }

            lastSeen.Remove(key);
            if (response.ETag is not null && key != CounterKey)
            {
                lastSeen[key] = (response.ETag, value ?? response.Value!);
            }

            session = await ReadInSessionAsync(cluster.PickNode(random), session);
            await Task.Delay(random.Next(MaxThinkTimeMs));
        }
    }

    private long Tick() => Interlocked.Increment(ref _logicalClock);

    private OperationKind PickKind(Random random, string key, bool canCompare)
    {
        if (random.Next(3) == 0)
        {
            return OperationKind.Read;
        }

        if (key == CounterKey)
        {
            return OperationKind.Increment;
        }

        return canCompare ? OperationKind.CompareAndSet : OperationKind.Write;
    }

    // Adds an operation to the history unless it certainly had no effect. Returns whether the operation completed.
    private bool Record(Operation operation, Response response)
    {
        if (response.Status is Status.Succeeded or Status.ConditionFailed)
        {
            var returnsValue = operation.Kind is OperationKind.Read or OperationKind.Increment;
            _history.Enqueue(operation with
            {
                Value = returnsValue ? response.Value : operation.Value,
                CompletedAt = Tick(),
                ConditionFailed = response.Status == Status.ConditionFailed,
            });
            return true;
        }

        if (response.Status == Status.Unknown && operation.Kind != OperationKind.Read)
        {
            _history.Enqueue(operation);
        }

        return false;
    }

    // Within a session, the counter must never appear to decrease, whichever node serves the read.
    private async Task<Session> ReadInSessionAsync(NodeEndpoint node, Session session)
    {
        var query = session.Token is null ? "" : $"?after={session.Token}";
        var response = await SendAsync(node, HttpMethod.Get, $"/keys/{CounterKey}{query}");
        if (response is not { Value: { } text, Token: { } token })
        {
            return response.Status == Status.SessionLost ? default : session;
        }

        var counter = long.Parse(text, CultureInfo.InvariantCulture);
        if (counter < session.Counter)
        {
            _sessionViolations.Enqueue($"Monotonic reads: {node} returned {counter} in {session}.");
        }

        return new Session(counter, token);
    }

    private static async Task<Response> SendAsync(
        NodeEndpoint node, HttpMethod method, string path, object? body = null, string? ifMatch = null)
    {
        using var timeout = new CancellationTokenSource(RequestTimeout);
        using var request = new HttpRequestMessage(method, path);
        request.Content = body is null ? null : JsonContent.Create(body);
        request.Headers.TryAddWithoutValidation("If-Match", ifMatch is null ? [] : [ifMatch]);
        try
        {
            using var response = await node.Client.SendAsync(request, timeout.Token);
            var json = JsonElement.Parse(await response.Content.ReadAsStringAsync());
            if (response.StatusCode == HttpStatusCode.OK)
            {
                var isFinal = method == HttpMethod.Get || json.GetProperty("committed").GetBoolean();
                var status = isFinal ? Status.Succeeded : Status.Unknown;
                return new Response(status, GetText("value"), response.Headers.ETag?.ToString(), GetText("token"));
            }

            return new Response(response.StatusCode switch
            {
                HttpStatusCode.NotFound => Status.Succeeded,
                HttpStatusCode.PreconditionFailed => Status.ConditionFailed,
                HttpStatusCode.Gone => Status.SessionLost,
                _ => GetText("outcome") == "unknown" ? Status.Unknown : Status.Rejected,
            });

            string? GetText(string name) => json.TryGetProperty(name, out var property) ? property.GetString() : null;
        }
        catch (HttpRequestException e)
            when (e.InnerException is SocketException { SocketErrorCode: SocketError.ConnectionRefused })
        {
            return new Response(Status.Rejected);
        }
        catch (Exception e) when (NetworkFailure.Matches(e) || e is JsonException)
        {
            return new Response(Status.Unknown);
        }
    }

    private static string FormatCommand(Operation operation, Random random) => operation.Kind switch
    {
        OperationKind.Read => random.Next(4) switch
        {
            0 => $"MGET {operation.Key}",
            1 => $"EVAL_RO \"return redis.call('GET', KEYS[1])\" 1 {operation.Key}",
            _ => $"GET {operation.Key}",
        },
        OperationKind.Increment => $"INCR {operation.Key}",
        OperationKind.CompareAndSet =>
            $"SET {operation.Key} \"{operation.Value}\" IFEQ \"{operation.Expected}\" {Ttl}",
        _ => $"SET {operation.Key} \"{operation.Value}\" {Ttl}",
    };

    private static Response ParseReply(OperationKind kind, string reply) => reply switch
    {
        "+OK" => new Response(Status.Succeeded),
        "$-1" => new Response(kind == OperationKind.Read ? Status.Succeeded : Status.ConditionFailed),
        [':', .. var number] => new Response(Status.Succeeded, number),
        ['$', ..] => new Response(Status.Succeeded, reply.Split(' ', 2)[1]),
        ['*', '1', ' ', .. var item] => ParseReply(kind, item),
        ['-', ..] when !reply.StartsWith("-UNKNOWN", StringComparison.Ordinal) => new Response(Status.Rejected),
        _ => new Response(Status.Unknown),
    };

    private static async Task<Response> ExecuteAsync(RedisClient redis, Operation operation, Random random)
    {
        try
        {
            var reply = await redis.ExecuteAsync(FormatCommand(operation, random)).WaitAsync(RequestTimeout);
            return ParseReply(operation.Kind, reply);
        }
        catch (Exception e) when (NetworkFailure.Matches(e))
        {
            return new Response(Status.Unknown);
        }
    }

    // Like an application, each Redis client connects to a node that calls itself the master, and stays there for as
    // long as it gets answers, even if that node has been cut off or deposed.
    private async Task RunRedisClientAsync(int client, Random random)
    {
        for (var connection = 0; !_isStopping; connection++)
        {
            try
            {
                var node = cluster.PickNode(random);
                using var redis = await node.ConnectRedisAsync().WaitAsync(RequestTimeout);
                var role = await redis.ExecuteAsync("ROLE").WaitAsync(RequestTimeout);
                if (role.StartsWith("*3 $6 master", StringComparison.Ordinal))
                {
                    // One client only reads. A failed write would make it leave a leader that is cut off.
                    var isReadOnly = client == ClientCount - 1;
                    await UseLeaderAsync(redis, $"{client}.{connection}", isReadOnly, random);
                }
            }
            catch (Exception e) when (NetworkFailure.Matches(e))
            {
                // The node is down, paused or unreachable.
            }

            await Task.Delay(random.Next(MaxThinkTimeMs));
        }
    }

    private async Task UseLeaderAsync(RedisClient redis, string connectionName, bool isReadOnly, Random random)
    {
        var lastSeen = new Dictionary<string, string?>();
        for (var sequence = 0; sequence < OperationsPerConnection && !_isStopping; sequence++)
        {
            var key = $"{keyPrefix}{random.Next(KeyCount)}";
            var seen = lastSeen.GetValueOrDefault(key);
            var kind = isReadOnly ? OperationKind.Read : PickKind(random, key, canCompare: seen is not null);
            var value = kind is OperationKind.Read or OperationKind.Increment ? null : $"{connectionName} {sequence}";
            var expected = kind == OperationKind.CompareAndSet ? seen : null;
            var operation = new Operation(key, kind, value, expected, Tick(), CompletedAt: null);
            var response = await ExecuteAsync(redis, operation, random);
            if (!Record(operation, response))
            {
                return;
            }

            lastSeen[key] = response.Status == Status.Succeeded ? value ?? response.Value : null;
            Interlocked.Add(ref _redisReadCount, kind == OperationKind.Read ? 1 : 0);
            await Task.Delay(random.Next(MaxThinkTimeMs));
        }
    }

    private async Task RunReaderAsync(int port, Random random)
    {
        while (!_isStopping)
        {
            using var redis = await RedisClient.ConnectAsync(port);
            for (var isAnswered = true; isAnswered && !_isStopping;)
            {
                redis.RenewDeadline();
                var key = $"{keyPrefix}{random.Next(KeyCount)}";
                var read = new Operation(key, OperationKind.Read, null, null, Tick(), CompletedAt: null);
                isAnswered = Record(read, await ExecuteAsync(redis, read, random));
                if (isAnswered)
                {
                    Interlocked.Increment(ref _readerReadCount);
                    Interlocked.Increment(ref _consecutiveReaderReads);
                }
                else
                {
                    Volatile.Write(ref _consecutiveReaderReads, 0);
                }

                await Task.Delay(random.Next(MaxThinkTimeMs));
            }
        }
    }

    /// <summary>The last counter value that a client has read, and the session token that came with it.</summary>
    private readonly record struct Session(long Counter, string? Token);

    private sealed record Response(Status Status, string? Value = null, string? ETag = null, string? Token = null);
}
