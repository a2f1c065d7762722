using KvStore.Client;
using Microsoft.AspNetCore.Components;

namespace KvStore.Web.Components;

/// <summary>
/// The base class of components that send requests to the nodes. It tracks the busy and error state, and cancels the
/// requests when the user leaves the page.
/// </summary>
public abstract class ClusterPanel : ComponentBase, IDisposable
{
    private readonly CancellationTokenSource _disposed = new();

    /// <summary>The latest view of the cluster.</summary>
    [Parameter]
    public ClusterStatus View { get; set; } = default!;

    /// <summary>The name of the shard to show; null without shards.</summary>
    [Parameter]
    public string? Shard { get; set; }

    /// <summary>Sends the requests.</summary>
    [Inject]
    protected NodeClient Client { get; set; } = default!;

    /// <summary>The error message of the latest operation, or null if it succeeded.</summary>
    protected string? Error { get; set; }

    /// <summary>Whether an operation is in progress.</summary>
    protected bool IsBusy { get; private set; }

    /// <summary>A token that is canceled when the user leaves the page.</summary>
    protected CancellationToken PageClosed => _disposed.Token;

    public virtual void Dispose()
    {
        _disposed.Cancel();
        GC.SuppressFinalize(this);
    }

    /// <summary>Runs an operation, and maintains <see cref="IsBusy"/> and <see cref="Error"/>.</summary>
    protected async Task RunOperationAsync(Func<Task> operation)
    {
        IsBusy = true;
        try
        {
            await operation();
            Error = null;
        }
        catch (NodeException e)
        {
            Error = e.Message;
        }

        IsBusy = false;
    }

    /// <summary>Returns a key that <see cref="Shard"/> owns: the given one, or that with a number after it.</summary>
    /// <exception cref="NodeException">The leader does not answer.</exception>
    protected async Task<string> FindOwnedKeyAsync(string key)
    {
        const int MaxCandidates = 200;
        if (Shard is null || View.Leader is not { } leader)
        {
            return key;
        }

        var shards = new ShardClient(Client);
        foreach (var candidate in Enumerable.Range(2, MaxCandidates).Select(number => $"{key}{number}").Prepend(key))
        {
            var location = await shards.GetShardsAsync(leader.Address, Encoding.UTF8.GetBytes(candidate), PageClosed);
            if (location?.KeyShard == Shard)
            {
                return candidate;
            }
        }

        return key; // The shard has no slots, and a write says where the key belongs.
    }

    /// <summary>Schedules a render from any thread. The renderer handles any exception thrown by the render.</summary>
    protected void Refresh() => _ = InvokeAsync(StateHasChanged);
}
