using KvStore.Tests.Redis;

namespace KvStore.SystemTests.Crash;

// The Redis clients. Like an application, each connects to a node that calls itself the master, and stays there for as
// long as it gets answers, even if that node has been cut off or deposed.
internal sealed partial class LinearizabilityWorkload
{
    private const int OperationsPerConnection = 1_000; // A RedisClient has a limited lifetime.

    private int _redisReadCount;

    private static string FormatCommand(Operation operation, Random random) => operation.Kind switch
    {
        OperationKind.Read => random.Next(4) switch
        {
            0 => $"MGET {operation.Key}",
            1 => $"EVAL_RO \"return redis.call('GET', KEYS[1])\" 1 {operation.Key}",
            _ => $"GET {operation.Key}",
        },
        OperationKind.Increment => $"INCR {operation.Key}",
        OperationKind.CompareAndSet => $"SET {operation.Key} \"{operation.Value}\" IFEQ \"{operation.Expected}\"",
        _ => $"SET {operation.Key} \"{operation.Value}\"",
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
}
