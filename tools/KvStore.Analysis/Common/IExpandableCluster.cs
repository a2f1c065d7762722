using System.Net;

namespace KvStore.Analysis.Common;

/// <summary>A <see cref="LocalCluster"/> that can add a node from <see cref="LocalCluster.StartSpareNode"/>.</summary>
public interface IExpandableCluster
{
    /// <summary>Completes if the spare node answers a request, and throws otherwise.</summary>
    Task PingAsync(IPEndPoint node, CancellationToken cancellationToken);

    /// <summary>Sends the request that adds the spare node.</summary>
    Task AddAsync(IPEndPoint node, CancellationToken cancellationToken);

    /// <summary>Returns whether the added node has all data and is a full member.</summary>
    Task<bool> HasJoinedAsync(IPEndPoint node, CancellationToken cancellationToken);

    /// <summary>Removes the added node. Its process keeps running.</summary>
    Task RemoveAsync(IPEndPoint node, CancellationToken cancellationToken);
}
