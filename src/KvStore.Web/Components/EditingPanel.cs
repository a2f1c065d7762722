using System.Net;
using KvStore.Client;
using KvStore.Web.Cluster;
using KvStore.Web.Keys;
using Microsoft.AspNetCore.Components;

namespace KvStore.Web.Components;

/// <summary>The base class of the forms that change a key.</summary>
public abstract class EditingPanel : ClusterPanel
{
    /// <summary>The database of the key.</summary>
    [Parameter]
    public int Database { get; set; }

    /// <summary>Receives the key once the write has succeeded, unless the form has been closed by then.</summary>
    [Parameter]
    public EventCallback<byte[]> OnSaved { get; set; }

    /// <summary>Raised when the user abandons the form before anything is sent, or after a failure.</summary>
    [Parameter]
    public EventCallback OnCanceled { get; set; }

    /// <summary>Receives the message for an edit that fails when the form is no longer there to show it.</summary>
    [Parameter, EditorRequired]
    public EventCallback<string> OnFailedAfterClose { get; set; }

    /// <summary>The element that gets the focus when the form opens.</summary>
    protected abstract ElementReference FirstElement { get; }

    /// <summary>Whether the latest edit was refused because the key had changed.</summary>
    protected bool IsOutdated { get; set; }

    [Inject]
    private ClusterMonitor Monitor { get; set; } = default!;

    protected override async Task OnAfterRenderAsync(bool firstRender)
    {
        if (firstRender)
        {
            await FirstElement.FocusAsync();
        }
    }

    /// <summary>Abandons the form, unless its edit has been sent and cannot be taken back.</summary>
    protected Task CancelAsync() => IsBusy ? Task.CompletedTask : OnCanceled.InvokeAsync();

    /// <summary>Sends an edit to the leader, unless another is in progress, and reports the outcome.</summary>
    /// <param name="onCompleted">Runs before the outcome is reported, even if the form has been closed by then.</param>
    protected async Task EditAsync(DataEdit edit, Func<Task>? onCompleted = null)
    {
        if (IsBusy)
        {
            return;
        }

        var database = Database;
        await RunOperationAsync(async () =>
        {
            IsOutdated = false;
            var leader = Leadership.Require(Monitor.Current);
            var shards = Monitor.Shards is null
                ? null
                : await new ShardClient(Client).GetShardsAsync(leader.Address, edit.KeyBase64, CancellationToken.None);
            var address = shards?.FindOther(shards.KeyShard)?.PeerUrl ?? leader.Address;
            try
            {
                // Canceling would not take the write back, only hide its outcome. The client's timeout ends the wait.
                await new DataClient(Client, database).EditAsync(address, edit, CancellationToken.None);
            }
            catch (NodeException e) when (e.StatusCode == HttpStatusCode.PreconditionFailed)
            {
                IsOutdated = true;
                throw new NodeException(edit.IfNoneMatch is null
                    ? "Another client has changed the key meanwhile. Nothing was written."
                    : "This key exists already. Choose another name, or select the key to edit it.");
            }
        });

        var isClosed = PageClosed.IsCancellationRequested;
        if (onCompleted is not null)
        {
            await onCompleted();
        }

        if (Error is null && !isClosed)
        {
            await OnSaved.InvokeAsync(edit.KeyBase64);
        }
        else if (Error is not null && isClosed)
        {
            await OnFailedAfterClose.InvokeAsync(
                $"The edit of {ByteText.Preview(edit.KeyBase64)} in database {database} was not confirmed. {Error}");
        }
    }
}
