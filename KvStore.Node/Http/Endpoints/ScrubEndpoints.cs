using KvStore.Client;
using KvStore.Node.Configuration;
using KvStore.Node.Integrity;
using KvStore.Node.Replication;
using KvStore.Node.Runtime;

namespace KvStore.Node.Http;

/// <summary>The operator's endpoints for starting and following a scrub. They require the cluster secret.</summary>
internal static class ScrubEndpoints
{
    public static void MapScrubEndpoints(this RouteGroupBuilder admin)
    {
        admin.MapPost("/scrub", StartAsync)
            .WithSummary("Verify the files of all nodes and compare their data now")
            .Produces<AdminInfo>(StatusCodes.Status202Accepted);
        admin.MapGet("/scrub", GetStatus)
            .WithSummary("Get the progress of the scrub")
            .Produces<ScrubInfo>();
    }

    private static async Task<IResult> StartAsync(ReplicationLoop loop, NodeOptions options)
    {
        await loop.InvokeAsync(static replica => replica.Comparison.RequestScrub());
        return JsonResponse.Create(new AdminInfo("scrubbing", options.NodeId), StatusCodes.Status202Accepted);
    }

    private static IResult GetStatus(StateComparison stateComparison, FileScrubber scrubber, ClusterTime clock)
    {
        var comparison = stateComparison.Progress;
        DateTime? comparedAt = comparison.CompletedPassMs > 0
            ? clock.Steps.ToDateAsOfThen(comparison.CompletedPassMs).UtcDateTime
            : null;
        return JsonResponse.Create(new ScrubInfo(
            new ScrubPassInfo(scrubber.IsRunning, scrubber.VerifiedAt?.UtcDateTime),
            new ScrubPassInfo(comparison.IsRunning, comparedAt)));
    }
}
