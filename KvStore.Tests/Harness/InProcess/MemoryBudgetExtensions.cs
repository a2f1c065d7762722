using KvStore.Transport;
using Microsoft.Extensions.DependencyInjection;

namespace KvStore.Tests.Harness;

/// <summary>Observes the <see cref="MemoryBudget"/> of a node or a proxy.</summary>
internal static class MemoryBudgetExtensions
{
    public static MemoryBudget GetBudget(this InProcessHost server) =>
        server.Services.GetRequiredService<MemoryBudget>();

    /// <summary>Waits until the server has disconnected a client for its memory, and is within its limit.</summary>
    public static Task WaitForEvictionAsync(this InProcessHost server) => server.WaitForBudgetAsync(
        "an eviction", budget => budget.EvictionCount > 0 && budget.UsedBytes <= budget.LimitBytes);

    /// <summary>Waits until the server's clients hold at least some number of bytes.</summary>
    public static Task WaitUntilChargedAsync(this InProcessHost server, long bytes) =>
        server.WaitForBudgetAsync($"a charge of {bytes} bytes", budget => budget.UsedBytes >= bytes);

    /// <summary>Waits until the server's clients hold no more than a few idle connections do.</summary>
    public static Task WaitUntilReleasedAsync(this InProcessHost server) =>
        server.WaitForBudgetAsync("memory to be released", budget => budget.UsedBytes is >= 0 and < 256 << 10);

    private static Task<MemoryBudget> WaitForBudgetAsync(
        this InProcessHost server, string description, Func<MemoryBudget, bool> isExpected) => Eventually.WaitForAsync(
        () => Task.FromResult(server.GetBudget()),
        isExpected,
        budget => $"{budget.UsedBytes} bytes, {budget.EvictionCount} evictions",
        $"{description} on {server}");
}
