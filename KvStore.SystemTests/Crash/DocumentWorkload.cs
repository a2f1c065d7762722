using System.Text.Json;

namespace KvStore.SystemTests.Crash;

/// <summary>
/// Appends one number after another to a JSON array, through a proxy. Each acknowledged number must end up where its
/// reply said, and none may be there twice.
/// </summary>
internal sealed class DocumentWorkload(ProcessNode proxy, string key) : IAsyncDisposable
{
    private const int InitialLength = 5_000; // The document is stored in several parts.
    private const int Filler = -1;
    private const int ThinkTimeMs = 10;

    private static readonly TimeSpan RequestTimeout = TimeSpan.FromSeconds(6);

    private readonly List<(int Number, int Index)> _acknowledged = [];
    private Task _running = Task.CompletedTask;
    private volatile bool _isStopping;

    public string Summary => $"{_acknowledged.Count} numbers appended to a document";

    /// <summary>Creates the document and appends the first number. The cluster must be healthy.</summary>
    public async Task StartAsync()
    {
        var command = $"JSON.SET {key} . [{string.Join(',', Enumerable.Repeat(Filler, InitialLength))}]";
        await Eventually.IsTrueAsync("a document", async () => await proxy.ExecuteAsync(command) == "+OK");
        _running = RunAsync();
        await Eventually.IsTrueAsync("an appended number", () => Task.FromResult(_acknowledged.Count > 0));
    }

    /// <summary>Waits until each node's document agrees with the replies. The workload must have stopped.</summary>
    public async Task AssertDurableAsync(IEnumerable<NodeEndpoint> nodes)
    {
        foreach (var node in nodes)
        {
            await Eventually.WaitForAsync(
                async () => FindViolations(await node.ExecuteAsync($"JSON.GET {key}")).ToList(),
                violations => violations.Count == 0,
                violations => string.Join(Environment.NewLine, violations.Take(20)),
                $"the document of {node} to match the replies");
        }
    }

    public async ValueTask DisposeAsync()
    {
        _isStopping = true;
        await _running;
    }

    private async Task RunAsync()
    {
        for (var number = 0; !_isStopping; number++)
        {
            if (await proxy.ExecuteAsync($"JSON.ARRAPPEND {key} . {number}", RequestTimeout) is [':', .. var length])
            {
                _acknowledged.Add((number, int.Parse(length, CultureInfo.InvariantCulture) - 1));
            }

            await Task.Delay(ThinkTimeMs);
        }
    }

    private IEnumerable<string> FindViolations(string reply)
    {
        if (!reply.EndsWith(']'))
        {
            return [$"The reply is {reply}."];
        }

        var numbers = JsonSerializer.Deserialize<int[]>(reply[reply.IndexOf('[')..])!;
        var misplaced = _acknowledged
            .Where(write => write.Index >= numbers.Length || numbers[write.Index] != write.Number)
            .Select(write => $"{write.Number} was acknowledged at {write.Index}, but is not there.");
        var repeated = numbers.CountBy(number => number)
            .Where(count => count.Value != (count.Key == Filler ? InitialLength : 1))
            .Select(count => $"{count.Key} is there {count.Value} times.");
        return misplaced.Concat(repeated);
    }
}
