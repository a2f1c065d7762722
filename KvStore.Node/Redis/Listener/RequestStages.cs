using KvStore.Commands;
using KvStore.Node.ExactlyOnce;
using KvStore.Resp;
using KvStore.Storage;
using KvStore.Transport;

namespace KvStore.Node.Redis;

/// <summary>
/// The stages that a request passes between <see cref="RequestLoop"/>, which has read it, and its command.
/// <see cref="RunAsync"/> has them in their order, which decides the error of a request that has several faults.
/// </summary>
internal sealed class RequestStages
{
    private readonly RedisConnection _connection;
    private readonly RedisServer _server;
    private readonly CallRecorder _calls;
    private readonly Func<Command, Arguments, string?>? _route; // Null without shards.

    public RequestStages(RedisConnection connection)
    {
        _connection = connection;
        _server = connection.Server;
        _calls = connection.Calls;
        LoginLimits = new LoginLimits(connection);
        if (connection.Routing is { } routing)
        {
            var wasAccepted = () => Attachment?.RepeatsAcceptedRequest == true;
            _route = (command, request) => routing.Route(command, request, wasAccepted);
        }
    }

    /// <summary>Null if the client is connected directly.</summary>
    public RelayAttachment? Attachment { get; set; }

    public LoginLimits LoginLimits { get; }

    /// <summary>Answers a request, or starts its command. <see cref="Finish"/> must follow.</summary>
    /// <param name="requestBytes">The input that was consumed since the previous request.</param>
    /// <param name="readError">Why this node cannot serve the read that the request needs; otherwise null.</param>
    /// <returns>A task that completes when the client's next request may start.</returns>
    /// <exception cref="CommandException">The caller must <see cref="Reject"/> the request.</exception>
    public ValueTask RunAsync(Arguments request, long requestBytes, string? readError)
    {
        _calls.Current = null; // A rejected request does not count as a call.
        LoginLimits.OnRequest(requestBytes);
        _connection.Relay?.BeginRequest(request, requestBytes);
        if (Attachment?.TryAnswerFromReceipt(request) is { } answering)
        {
            return new ValueTask(answering);
        }

        var error = StartSession(readError);
        if (error is null && (Attachment?.TryHandleInternalCommand(request) == true || TryQueueInTransaction(request)))
        {
            return ValueTask.CompletedTask;
        }

        if (error is null && CommandDispatcher.TryResolve(_server.Commands, request, out var command, out error))
        {
            error = Authorize(command, request)
                ?? CheckArguments(command, request)
                ?? CheckClientMode(command)
                ?? _route?.Invoke(command, request)
                ?? CheckEndpoint(command, request);
            if (error is null)
            {
                _calls.Current = command;
                _calls.Subcommand = command.FindSubcommand(request);
                return CommandDispatcher.ExecuteAsync(command, _connection, request);
            }
        }

        Reject(request, error);
        return ValueTask.CompletedTask;
    }

    /// <summary>Answers a request with an error.</summary>
    /// <remarks>An exception costs as much as many short requests, so the stages return their errors.</remarks>
    public void Reject(Arguments request, string error)
    {
        // The reader has already left the node of the client that was to keep getting its invalidations.
        _connection.IsClosing |=
            _connection.Relay is { HasReplacedRedirect: true } && RelayReader.FindRedirectId(request) is not null;
        _calls.RecordIfRejected(request);
        var reply = Reply.Error(error);
        _connection.Replies.Add(
            _calls.Current is null ? MultiTransaction.OnRejected(_connection, request, reply) : reply);
    }

    /// <summary>Records a request, and ends the client's settings that applied only to it.</summary>
    public void Finish(Arguments request)
    {
        _calls.RecordCall(request);
        _connection.Replies.EndCommand();
        _connection.UnsharedScripts?.Send();

        // The CLIENT CACHING flag applies to one command or transaction. The command is looked up again because
        // there is no current call for a rejected command, and a rejected CLIENT also keeps the flag.
        if (_connection.Tracking?.CachesNextCommand is not null && _connection.Multi is null
            && _server.Commands.Find(request[0].Span)?.Has(CommandFlags.PrecedesCommand) != true)
        {
            _connection.Tracking.CachesNextCommand = null;
        }

        if (_connection is { TraceParent: not null, Multi: null } && _calls.Current is not TraceParentCommand)
        {
            _connection.TraceParent = null;
        }

        if (_connection.SyncOptions != SyncOptions.None && _calls.Current != ExportCommands.ReplConf)
        {
            _connection.SyncOptions = SyncOptions.None;
        }

        LoginLimits.OnFinished();
    }

    private static string? CheckArguments(Command command, Arguments request)
    {
        command.ValidateArguments(request); // It throws its error, which is rare.
        return null;
    }

    private string? StartSession(string? readError)
    {
        var isOverLimit = LoginLimits.IsExceeded();
        _connection.IsClosing |= isOverLimit;
        var error = _connection.HasSession ? readError : _connection.TryStartSession();
        if (error is not null || isOverLimit)
        {
            return error ?? LoginLimits.DescribeExcess();
        }

        _connection.Session.BeginRequest();
        return null;
    }

    // Returns whether the request has been answered, with QUEUED or with an error.
    private bool TryQueueInTransaction(Arguments request)
    {
        if (_connection.Multi is not { } multi)
        {
            _connection.Memory.OnExecuting();
            return false;
        }

        var command = _server.Commands.Find(request[0].Span);
        if (command?.Has(CommandFlags.NeverQueued) == true)
        {
            return false;
        }

        if (MultiTransaction.CheckAndQueue(multi, request, _connection, _route) is { } refusal)
        {
            Reject(request, refusal);
        }
        else
        {
            _connection.Replies.Add(Reply.Status("QUEUED"));
            _calls.Current = command;
        }

        return true;
    }

    private string? Authorize(Command command, Arguments request)
    {
        var denial = _connection.Session.CheckPermission(command, request, AclContext.TopLevel);
        if (denial is null && !_connection.Ticket.IsAdmitted && !command.Has(CommandFlags.NoAuth))
        {
            _connection.Admit(_connection.Session.User!); // It needs no password, but had no room when it connected.
        }

        return denial;
    }

    private string? CheckClientMode(Command command)
    {
        if (_connection.IsInSubscribedMode && !command.Has(CommandFlags.AllowedWhileSubscribed))
        {
            return $"ERR Can't execute '{command.Name}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET "
                + "are allowed in this context";
        }

        return _connection.IsMonitor && (command.IsWrite || command.Has(CommandFlags.ReadOnly))
            ? "ERR A client in MONITOR mode can't interact with the keyspace. Send RESET first."
            : null;
    }

    private string? CheckEndpoint(Command command, Arguments request) =>
        _connection.IsReader && command.NeedsLeader(request) ? _connection.Reads.ReadOnlyError : null;
}
