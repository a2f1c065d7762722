using KvStore.Proxy;

namespace KvStore.Tests.Proxy;

public sealed class AttachQueueTests
{
    private static readonly TimeSpan Deadline = TimeSpan.FromSeconds(60);

    [Fact]
    public async Task Only_a_limited_number_of_sessions_connect_at_once()
    {
        using var queue = new AttachQueue();
        var turns = Enumerable.Range(0, AttachQueue.MaxAttempts + 1)
            .Select(_ => queue.WaitForTurnAsync(urgent: default, default))
            .ToList();
        Assert.False(turns[^1].IsCompleted);

        (await turns[0]).Dispose();

        using var turn = await turns[^1].WaitAsync(Deadline, TestRun.Token);
    }

    [Fact]
    public async Task A_session_whose_client_starts_waiting_overtakes_the_idle_ones()
    {
        using var queue = new AttachQueue();
        using var urgent = new CancellationTokenSource();
        var idle = Enumerable.Range(0, 1_000).Select(_ => queue.WaitForTurnAsync(default, default)).ToList();
        var last = queue.WaitForTurnAsync(urgent.Token, default);
        Assert.False(last.IsCompleted);

        await urgent.CancelAsync();

        using var turn = await last.WaitAsync(Deadline, TestRun.Token);
        Assert.False(idle[^1].IsCompleted);
    }
}
