using System.CommandLine;
using KvStore.Cli.Infrastructure;
using KvStore.Client;

namespace KvStore.Cli.Commands;

/// <summary>What the commands that change the members share: the time limit, progress and the result.</summary>
internal abstract class MemberChangeCommand : ClusterCommand
{
    private const int DefaultMaxSeconds = 60;

    private readonly Option<double?> _maxTime = NumberOption.CreateSeconds(
        "--max-time", "How long to keep trying, through failovers and other changes. Default: 60.", max: 7 * 24 * 3600);

    protected MemberChangeCommand(CliContext context, string name, string description)
        : base(name, description, context)
    {
        Options.Insert(ConnectionOptions.Length, _maxTime);
    }

    protected static Argument<string> CreateIdArgument()
    {
        var argument = new Argument<string>("node-id") { Description = "The node's NODE_ID." };
        argument.Validators.Add(result =>
        {
            if (result.Tokens is [{ Value: var id }] && !NodeAddress.IsValidId(id))
            {
                result.AddError($"'{id}' is not a node ID, which is {NodeAddress.IdSyntax}.");
            }
        });
        return argument;
    }

    /// <summary>Makes the change.</summary>
    /// <param name="liftDefaultLimit">Removes the time limit, unless <c>--max-time</c> has set it.</param>
    /// <returns>The members afterwards, and a sentence that says what was done.</returns>
    protected abstract Task<(MembersInfo Members, string Outcome)> ChangeAsync(
        ClusterClient client, Action liftDefaultLimit, CancellationToken cancellationToken);

    protected override async Task<ExitCode> ExecuteAsync(CancellationToken cancellationToken)
    {
        var client = CreateClient();
        await NameShardAsync(client, cancellationToken);
        client.OnWaiting = reason => Context.Error.WriteLine($"Waiting: {reason}");
        var maxSeconds = Parsed.GetValue(_maxTime);
        using var deadline = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        deadline.CancelAfter(TimeSpan.FromSeconds(maxSeconds ?? DefaultMaxSeconds));
        try
        {
            var (members, outcome) = await ChangeAsync(client, LiftDefaultLimit, deadline.Token);
            WriteResult(members, $"{outcome} {MemberListCommand.Summarize(members)}");
            return ExitCode.Success;
        }
        catch (OperationCanceledException e) when (!cancellationToken.IsCancellationRequested)
        {
            var reason = client.WaitReason ?? "The node did not respond.";
            throw new CliException(
                $"Gave up after {maxSeconds ?? DefaultMaxSeconds} s. {reason} "
                + "The change may still complete. Run 'kvstore member list' to check, or repeat the command.",
                e);
        }

        void LiftDefaultLimit()
        {
            if (maxSeconds is null)
            {
                deadline.CancelAfter(Timeout.InfiniteTimeSpan);
            }
        }
    }
}
