using Microsoft.Extensions.Hosting;

namespace KvStore.ServiceDefaults;

/// <summary>
/// Ends the program when a task fails that another service has started, as the failure of a
/// <see cref="BackgroundService"/> does. The program would otherwise look healthy without that part of its work.
/// </summary>
public sealed class TaskWatcher(IHostApplicationLifetime lifetime) : BackgroundService
{
    private readonly TaskCompletionSource<Task> _failed = new(TaskCreationOptions.RunContinuationsAsynchronously);

    /// <summary>Waits for all tasks, and never fails. A task may fail or be canceled once the program stops.</summary>
    public async Task WatchAsync(params IEnumerable<Task> tasks)
    {
        await foreach (var task in Task.WhenEach(tasks))
        {
            if (!task.IsCompletedSuccessfully && !lifetime.ApplicationStopping.IsCancellationRequested)
            {
                _failed.TrySetResult(task);
            }
        }
    }

    /// <inheritdoc/>
    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        // A host whose start has failed is disposed without stopping, and would report a cancellation as a failure.
        using var stopping = stoppingToken.Register(() => _failed.TrySetResult(Task.CompletedTask));
        var failed = await _failed.Task;
        await failed;
    }
}
