using KvStore.Cli.Infrastructure;
using KvStore.Client;

namespace KvStore.Cli.Commands;

/// <summary><c>kvstore shard cancel</c>: undoes the moves that have not reached their handover.</summary>
internal sealed class ShardCancelCommand : ClusterCommand
{
    public ShardCancelCommand(CliContext context)
        : base("cancel", "Cancel the moves of slots that are still copying.", context)
    {
        Epilog = """
            The source keeps the slots, and the target deletes its copy. Only the source has
            to be up. The moves that have ended stay as they are.

            Examples:
              kvstore shard cancel
            """;
        ExitCodes[ExitCode.Success] = "No shard that answers is still copying.";
        ExitCodes[ExitCode.Failure] = "A move is past its handover, or the secret is wrong.";
    }

    protected override async Task<ExitCode> ExecuteAsync(CancellationToken cancellationToken)
    {
        var cluster = CreateClient();
        var client = new ShardClient(cluster.Nodes);
        var canceled = new List<MoveInfo>();
        var errors = new List<string>();
        foreach (var (name, url) in await FindPrimariesAsync(cluster, cancellationToken))
        {
            MoveInfo? move = null;
            try
            {
                move = (await client.GetShardAsync(url, cancellationToken)).Move;
            }
            catch (NodeException e) when (e.IsTransient)
            {
                Context.WriteWarnings($"{name} does not answer. {e.Message}");
            }

            try
            {
                if (move?.Source == name)
                {
                    await client.CancelMoveAsync(url, move.Id, cancellationToken);
                    canceled.Add(move);
                }
            }
            catch (NodeException e)
            {
                errors.Add($"{name}: {e.Message}");
            }
        }

        var lines = canceled.Select(move =>
            $"Canceled the move of the slots {move.Slots} from {move.Source} to {move.Target}.");
        if (errors is not [])
        {
            throw new CliException(string.Join(' ', [.. errors, .. lines]));
        }

        WriteResult(new { Canceled = canceled }, [.. lines.DefaultIfEmpty("No slots are moving.")]);
        return ExitCode.Success;
    }
}
