# The nightly section `guides`: follows the Aspire tutorial and the guides on one application, from the installed package.
# The code and the commands come from the pages. What a page says in prose, such as "replace the line", is repeated here.
# shellcheck shell=bash disable=SC2154
application=$work/application
app_host=$application/Shop.AppHost/AppHost.cs
program=$application/Shop/Program.cs

# block HEADING [NUMBER]: prints a code block, fenced or indented, from a section of $page. Fails if there is none.
block() {
  awk -v heading="$1" -v wanted="${2:-1}" '
    /^```/ { fenced = !fenced; count += fenced; next }
    !fenced && sub(/^#+ ([0-9]+\. )?/, "") { inside = $0 == heading; count = 0; next }
    !fenced { was_indented = indented; indented = sub(/^    /, ""); count += indented && !was_indented }
    inside && count == wanted && (fenced || indented) { print; found = 1 }
    END { exit !found }' "docs/$page" && return
  echo "docs/$page has no code block ${2:-1} under '$1'" >&2
  return 1
}

# run_commands FOLDER DESCRIPTION COMMANDS
run_commands() { step "$page: $2" 1500 env -C "$1" bash -e -c "${3:-false}"; }

# run_block FOLDER HEADING [NUMBER]
run_block() { run_commands "$1" "$2" "$(block "${@:2}")"; }

# replace_statement FILE START TEXT: replaces everything from START to the next semicolon.
replace_statement() {
  local text
  text=$(<"$1")
  [[ $text == *"$2"* && -n $3 ]] || { check 1 "$page has a replacement for $2"; return 1; }
  printf '%s\n' "${text%%"$2"*}$3${text#*"$2"*;}" >"$1"
}

add_to_app_host() { replace_statement "$app_host" 'builder.Build()' "$1"$'\nbuilder.Build().Run();'; }

add_route() { replace_statement "$program" 'app.Run()' "$1"$'\napp.Run();'; }

shop_is_healthy() { curl -fs --max-time 5 "$shop/health" >/dev/null; }

# expect PATH REPLY DESCRIPTION: sends one request, without retries.
expect() {
  local reply
  reply=$(curl -sS --max-time 60 "$shop$1" 2>&1)
  [[ $reply == "$2" ]]
  check $? "$3" "$reply"
}

start_application() {
  shop=$(grep -o -m 1 'http://localhost:[0-9]*' "$application/Shop/Properties/launchSettings.json")
  # The tutorial goes on if the certificate is not trusted. `script` gives the Aspire CLI a terminal.
  start_job application 900 env -C "$application" SHELL=bash \
    script --quiet --flush --command "$(page=tutorials/aspire.md block 'Write a key' 2)" /dev/null
  eventually 400 shop_is_healthy
  local code=$?
  check $code "the application starts" "$(log_tail application)"
  return $code
}

# node_processes ID: prints the process IDs of this application's nodes with a matching ID.
node_processes() { grep -lszx "DATA_DIR=$HOME/.*/$1" /proc/[0-9]*/environ | cut -d / -f 3; }

application_has_stopped() { [[ -z $(grep -lsFzx "HOME=$HOME" /proc/[0-9]*/environ | xargs -r grep -lsz '^DCP_\|^NODE_ID=') ]]; }

stop_application() {
  [[ -n ${background_pids[application]:-} ]] || return 0
  kill -TERM "${background_pids[application]}"
  wait "${background_pids[application]}"
  unset 'background_pids[application]'
  eventually 120 application_has_stopped
  check $? "the application stops"
}

# leads PROCESS_ID
leads() {
  local url
  url=$(tr '\0' '\n' <"/proc/$1/environ" | sed -n 's/^ASPNETCORE_URLS=//p')
  [[ $(curl -s --max-time 5 "$url") == *'"role":"leader"'* ]]
}

# signal_leader SIGNAL: waits until the preferred leader leads, so that the signal causes a failover.
signal_leader() {
  local process
  process=$(node_processes leader)
  eventually 120 leads "$process" && kill "-$1" "$process"
  check $? "the leader gets SIG$1"
}

# `dotnet new install` needs a feed that it can search. Behind a mirror that only serves packages, a restore gets the file.
install_templates() {
  local package=${1##* } # Such as Aspire.ProjectTemplates@17.0.0
  timeout 300 bash -c "$1" &>/dev/null && return
  run_commands "$work" "the templates are installed from a file" \
    "dotnet package download $package --output templates && dotnet new install templates/*/*/*.nupkg"
}

follow_tutorial() {
  local page=tutorials/aspire.md version commands
  run_block . 'Install the package' || return
  version=$(sed -n 's/.*KvStore.Hosting --version //p' "$work/step.log")
  commands=$(block 'Create the application')
  install_templates "$(head -n 1 <<<"$commands")" || return
  run_commands "$application" 'Create the application' "$(tail -n +2 <<<"${commands/VERSION/$version}")" || return
  block 'Add the cluster' >"$app_host"
  block 'Write a key' >"$program"
  start_application || return
  expect / 1 "the first write succeeds"
  eventually 60 grep -q 'KvStore is ready' "$work/application.log"
  check $? "the terminal shows the cluster's addresses" "$(log_tail application)"
  signal_leader KILL
  expect / 2 "the count goes on after a crash"
  stop_application

  cp samples/Shop/KvStoreTracing.cs "$application/Shop"
  sed -i '1i using Shop;' "$program"
  replace_statement "$program" app.MapGet "$(block 'Follow a request to the followers')"
}

follow_cache_guide() {
  local page=how-to/use-as-a-cache.md
  replace_statement "$app_host" builder.AddDotnetProject "$(block 'Set a limit and a policy')"
  replace_statement "$program" builder.AddRedisClient "$(block 'Set a limit and a policy' 2)"
  add_route 'app.MapGet("/cache", ([FromKeyedServices("cache")] IConnectionMultiplexer cache) =>
    cache.GetDatabase().StringIncrementAsync("visitors"));'
  start_application || return
  expect / 3 "the count goes on after a restart, with tracing"
  expect /cache 1 "the cache is another database"
  signal_leader STOP
  expect /cache 2 "the cache's client outlasts a frozen leader"
  kill -CONT "$(node_processes leader)"
  stop_application
}

follow_test_guide() {
  local page=tutorials/aspire.md heading
  run_block "$application" 'Create a test project' || return
  for heading in 'Start the application' 'Reset the store between tests' 'Test a failover'; do
    { block 'Create a test project' 2 && block "$heading"; } >"$application/Shop.Tests/${heading// /}.cs"
    check $? "$page: $heading"
  done

  count_tests 1500 env -C "$application/Shop.Tests" dotnet test
}

compose() { timeout 300 env -C "$application/deploy" docker compose "$@"; }

# leader_container FORMAT
leader_container() { docker inspect --format "$1" "$(compose ps --all --quiet kvstore-leader)"; }

leader_has_restarted() { [[ $(leader_container '{{.RestartCount}} {{.State.Health.Status}}') == '1 healthy' ]]; }

follow_shipping_guide() {
  local page=tutorials/aspire.md shop=http://localhost:8080 deploy=$application/deploy before
  add_to_app_host "$(block 'Make the shop reachable')"
  run_block "$application" Publish || return
  run_block "$deploy" 'Start the containers' || return
  eventually 120 shop_is_healthy
  expect / 1 "the shop runs in a container"
  expect /cache 1 "so does its cache"

  kill -KILL "$(leader_container '{{if .State.Running}}{{.State.Pid}}{{end}}')" # `docker kill` would prevent the restart.
  expect / 2 "the count goes on after the leader's container is killed"
  eventually 180 leader_has_restarted
  check $? "Docker restarts that container" "$(compose ps --all 2>&1)"

  run_block "$deploy" 'Check that the data stays' || return
  eventually 120 shop_is_healthy
  expect / 3 "the count goes on in new containers"

  before=$(cat "$deploy/.env" && leader_container '{{.Id}}')
  add_route 'app.MapGet("/release", () => "second");'
  run_block "$application" Publish && run_block "$deploy" 'Start the containers' || return
  eventually 120 shop_is_healthy
  expect /release second "a change is shipped"
  expect / 4 "the count goes on after it"
  [[ $(cat "$deploy/.env" && leader_container '{{.Id}}') == "$before" ]]
  check $? "the secrets and the leader's container are the same"
  remove_containers

  add_to_app_host "$(block 'Back up')"
  run_block "$application" Publish
  printf '%s\n' BACKUP_KEY_ID=id BACKUP_KEY=key >>"$deploy/.env"
  [[ $(compose config) == *'AWS_SECRET_ACCESS_KEY: key'*'BACKUP_URL: s3://'* ]]
  check $? "the nodes get the settings for backups"

  add_to_app_host 'builder.AddExecutable("tool", "true", ".");'
  run_commands "$application" "publishing an executable fails" "! $(block Publish)"
  grep -q "'tool' has no image" "$work/step.log"
  check $? "the error names it" "$(log_tail step)"
  sed -i /AddExecutable/d "$app_host"
}

follow_orleans_reference() {
  local page=reference/aspire.md
  run_block "$application" Orleans || return
  add_to_app_host "$(block Orleans 2)"
  replace_statement "$program" 'var app' "$(block Orleans 3)"$'\nvar app = builder.Build();'
  add_route 'app.MapGet("/silos", async (IMembershipTable table) =>
    $"{table.GetType().Name} {(await table.ReadAll()).Members.Single().Item1.Status}");'
  start_application || return
  expect /silos 'RedisMembershipTable Active' "the silo has joined through the cluster"
  expect / 4 "neither the tests nor the containers have touched the development data"
}

remove_containers() {
  [[ -f $application/deploy/docker-compose.yaml ]] || return 0
  compose down --volumes --rmi all &>/dev/null
}

stop_guides() {
  cleanup=
  stop_application
  remove_containers
}

# A new home directory takes the feed, the templates, the certificate, the user secrets and the development data.
follow_guides() {
  local -x NUGET_PACKAGES=${NUGET_PACKAGES:-$HOME/.nuget/packages}
  local -x HOME=$work/home COMPOSE_PROJECT_NAME=kvstore-guides-$$
  local -x DOTNET_CLI_HOME=$HOME XDG_DATA_HOME=$HOME/.local/share XDG_CONFIG_HOME=$HOME/.config
  mkdir -p "$application" "$XDG_DATA_HOME" "$HOME/.docker/cli-plugins"
  if ! docker compose version &>/dev/null; then
    install_conda_package docker-compose 5.5 docker-compose
    ln -s "$(command -v docker-compose)" "$HOME/.docker/cli-plugins"
  fi

  cleanup=stop_guides
  follow_tutorial && follow_cache_guide && follow_test_guide && follow_shipping_guide && follow_orleans_reference
  stop_guides
  step "the package is uninstalled" 300 dotnet msbuild tools/Install.proj -tl:off -t:Uninstall
  [[ ! -e $HOME/.nuget/kvstore && $(dotnet nuget list source) != *.nuget/kvstore* ]]
  check $? "its feed is gone"
}
