using System.CommandLine;
using KvStore.Cli.Cluster;
using KvStore.Cli.Infrastructure;
using KvStore.Client.Api;
using KvStore.Client.Configuration;

namespace KvStore.Cli.Commands;

/// <summary>What the commands that change the members share: the time limit, progress and the result.</summary>
internal abstract class MemberChangeCommand : CliCommand
{
    private static readonly TimeSpan DefaultMaxTime = TimeSpan.FromMinutes(1);
    private static readonly TimeSpan ProgressInterval = TimeSpan.FromSeconds(2);

    private readonly CliContext _context;
    private readonly ConnectionOptions _connection = new();
    private readonly Option<bool> _json = CreateJsonOption();

    private readonly Option<TimeSpan?> _maxTime = new("--max-time")
    {
        Description = "How long to keep trying, through failovers and other changes. Default: 60.",
        HelpName = "seconds",
        Arity = ArgumentArity.ExactlyOne,
        CustomParser = result => ConnectionOptions.ParseSeconds(result, "--max-time", maxSeconds: 7 * 24 * 3600),
    };

    private string? _status; // Why the command is waiting.
    private string? _writtenStatus;
    private long? _writtenAt;

    protected MemberChangeCommand(CliContext context, string name, string description)
        : base(name, description)
    {
        _context = context;
        _connection.AddTo(this);
        Options.Add(_maxTime);
        Options.Add(_json);
        SetHandler(ExecuteAsync);
    }

    /// <summary>Whether to wait for a cluster in which no node responds yet, instead of failing at once.</summary>
    protected bool WaitsForStartup { get; init; }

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
        MembershipClient client, ParseResult parseResult, Action liftDefaultLimit, CancellationToken cancellationToken);

    private async Task<ExitCode> ExecuteAsync(ParseResult parseResult, CancellationToken cancellationToken)
    {
        var credentials = _context.GetAdminCredentials();
        using var client = _connection.CreateClient(parseResult, _context);
        var maxTime = parseResult.GetValue(_maxTime);
        using var deadline = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        deadline.CancelAfter(maxTime ?? DefaultMaxTime);
        try
        {
            var (members, outcome) = await ChangeAsync(
                new MembershipClient(client, credentials, Report) { WaitsForStartup = WaitsForStartup },
                parseResult,
                LiftDefaultLimit,
                deadline.Token);
            if (parseResult.GetValue(_json))
            {
                _context.WriteJson(members);
            }
            else
            {
                _context.Output.WriteLine($"{outcome} {MemberListCommand.Summarize(members)}");
            }

            return ExitCode.Success;
        }
        catch (OperationCanceledException e) when (!cancellationToken.IsCancellationRequested)
        {
            throw new CliException(
                $"Gave up after {(maxTime ?? DefaultMaxTime).TotalSeconds} s. {_status ?? "The node did not respond."} "
                + "The change may still complete. Run 'kvstore member list' to check, or repeat the command.",
                e);
        }

        void LiftDefaultLimit()
        {
            if (maxTime is null)
            {
                deadline.CancelAfter(Timeout.InfiniteTimeSpan);
            }
        }
    }

    private void Report(string status)
    {
        _status = status;
        if (status != _writtenStatus && (_writtenAt is not { } at || Stopwatch.GetElapsedTime(at) >= ProgressInterval))
        {
            _writtenStatus = status;
            _writtenAt = Stopwatch.GetTimestamp();
            _context.Error.WriteLine($"Waiting: {status}");
        }
    }
}
