using KvStore.Web.Cluster;
using Microsoft.AspNetCore.Components;

namespace KvStore.Web.Components;

/// <summary>
/// A part of the page that does something with the nodes, and says what went wrong. Its work ends when the page is
/// left.
/// </summary>
public abstract class ClusterPanel : ComponentBase, IDisposable
{
    private readonly CancellationTokenSource _left = new();

    /// <summary>What is known of the cluster.</summary>
    [Parameter]
    public ClusterView View { get; set; } = default!;

    /// <summary>What went wrong last, in a sentence; null when nothing did.</summary>
    protected string? Error { get; private set; }

    /// <summary>Whether something is being done.</summary>
    protected bool IsBusy { get; private set; }

    /// <summary>Ends when the page is left.</summary>
    protected CancellationToken Left => _left.Token;

    public virtual void Dispose()
    {
        _left.Cancel();
        GC.SuppressFinalize(this);
    }

    /// <summary>Does something with the nodes.</summary>
    protected async Task DoAsync(Func<Task> work)
    {
        IsBusy = true;
        try
        {
            await work();
            Error = null;
        }
        catch (NodeException e)
        {
            Error = e.Message;
        }

        IsBusy = false;
    }

    /// <summary>
    /// Shows the part anew; may be called from any thread. The renderer owns what goes wrong meanwhile.
    /// </summary>
    protected void Refresh() => _ = InvokeAsync(StateHasChanged);
}
