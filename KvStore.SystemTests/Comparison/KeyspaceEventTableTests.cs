using KvStore.Tests.Redis;

namespace KvStore.SystemTests.Comparison;

/// <summary>Checks the expected keyspace events in KvStore.Tests against a real Redis.</summary>
public sealed class KeyspaceEventTableTests
{
    [Theory]
    [MemberData(nameof(KeyspaceEventTables.All), MemberType = typeof(KeyspaceEventTables))]
    public async Task Redis_sends_these_events(string subject, string setting, string table)
    {
        await using var server = await RedisServer.StartAsync(
            Prerequisites.RedisServer, "--enable-debug-command", "yes", "--notify-keyspace-events", setting);
        using var client = await RedisClient.ConnectAsync(server.Port);
        using var subscriber = await RedisClient.ConnectAsync(server.Port);
        await client.ExecuteAsync("DEBUG SET-ACTIVE-EXPIRE 0");
        await subscriber.ExecuteAsync("PSUBSCRIBE *");
        foreach (var (steps, expected) in KeyspaceEventTables.Parse(table))
        {
            var events = new List<string>();
            foreach (var step in steps)
            {
                await client.ExecuteAsync(step switch
                {
                    "(wait)" => "DEBUG SLEEP 0.1",
                    "(sweep)" => "DEBUG SET-ACTIVE-EXPIRE 1",
                    _ => step,
                });
            }

            // Redis sweeps in the background, so only the expected events tell when it is done.
            while (steps[^1] == "(sweep)" && events.Count < expected.Split(", ").Length)
            {
                events.Add(await KeyspaceEventTables.ReadMessageAsync(subscriber));
            }

            await client.ExecuteAsync("DEBUG SET-ACTIVE-EXPIRE 0");
            await client.ExecuteAsync("PUBLISH last message");
            while (await KeyspaceEventTables.ReadMessageAsync(subscriber) is not "last message" and var message)
            {
                events.Add(message);
            }

            var row = $"{subject}: {string.Join("; ", steps)}";
            Assert.Equal($"{row} → {expected}", $"{row} → {string.Join(", ", events)}");
        }
    }
}
