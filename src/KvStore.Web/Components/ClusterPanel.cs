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

    /// <summary>Sends the requests.</summary>
    [Inject]
    protected NodeClient Client { get; set; } = default!;

    /// <summary>The error message of the latest operation, or null if it succeeded.</summary>
    protected string? Error { get; private set; }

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

    /// <summary>Schedules a render from any thread. The renderer handles any exception thrown by the render.</summary>
    protected void Refresh() => _ = InvokeAsync(StateHasChanged);
}
