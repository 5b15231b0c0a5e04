#!/usr/bin/python3
"""Starts WebKitGTK with a profile on the disk. WebKitWebDriver runs this script as its browser.

    browser.py --profile=FOLDER [--quota=RATIO] [--standalone]

A driver's session ends when any of WebKit's processes ends, so a test that kills one of them needs
a browser without a driver. With --standalone it reads commands from its input, one line of JSON
each: a tab's number, and a `url` or the body of an async function as `script`. It answers each with
a line of JSON.

MiniBrowser, which comes with the driver, cannot be used: under WebDriver it keeps everything in
memory. The script names /usr/bin/python3, because Debian's python3-gi works with no other Python.
"""
import argparse
import json
import os
import sys

import gi

gi.require_version('Gtk', '3.0')
gi.require_version('WebKit2', '4.1')
from gi.repository import GLib, Gtk, WebKit2  # noqa: E402

# Features that are enabled in Safari, but disabled in WebKitGTK by default.
FEATURES = ('StorageAPI', 'StorageAPIEstimate')

parser = argparse.ArgumentParser()
parser.add_argument('--profile', required=True)
parser.add_argument('--quota', type=float, help='how much a site may store, as a share of the disk')
parser.add_argument('--standalone', action='store_true')
options, _ = parser.parse_known_args()

quota = {} if options.quota is None else {'origin_storage_ratio': options.quota, 'total_storage_ratio': options.quota}
manager = WebKit2.WebsiteDataManager(
    base_data_directory=os.path.join(options.profile, 'data'),
    base_cache_directory=os.path.join(options.profile, 'cache'),
    **quota,
)
context = WebKit2.WebContext.new_with_website_data_manager(manager)
context.set_automation_allowed(True)

settings = WebKit2.Settings()
features = WebKit2.Settings.get_all_features()
for feature in map(features.get, range(features.get_length())):
    if feature.get_identifier() in FEATURES:
        settings.set_feature_enabled(feature, True)


def open_tab(is_driven):
    window = Gtk.Window(default_width=1000, default_height=800)
    view = WebKit2.WebView(web_context=context, settings=settings, is_controlled_by_automation=is_driven)
    view.connect('close', lambda _: window.destroy())
    window.add(view)
    window.show_all()
    return view


def on_automation(_, session):
    info = WebKit2.ApplicationInfo()
    info.set_name('webkit')
    info.set_version(WebKit2.get_major_version(), WebKit2.get_minor_version(), WebKit2.get_micro_version())
    session.set_application_info(info)
    session.connect('create-web-view', lambda _: open_tab(True))
    session.connect('will-close', lambda _: Gtk.main_quit())


def on_loaded(view, event):
    if event == WebKit2.LoadEvent.FINISHED:
        view.disconnect_by_func(on_loaded)
        print('{}', flush=True)


def on_result(view, result):
    try:
        print(view.call_async_javascript_function_finish(result).to_string(), flush=True)
    except GLib.Error as error:
        print(json.dumps({'error': error.message}), flush=True)


def on_command(*_):
    command = json.loads(sys.stdin.readline())
    if command['tab'] == len(tabs):
        tabs.append(open_tab(False))
    view = tabs[command['tab']]
    if 'url' in command:
        view.connect('load-changed', on_loaded)
        view.load_uri(command['url'])
    else:
        view.call_async_javascript_function(command['script'], -1, None, None, None, None, on_result)
    return True


tabs = []
context.connect('automation-started', on_automation)
if options.standalone:
    GLib.io_add_watch(sys.stdin, GLib.PRIORITY_DEFAULT, GLib.IO_IN, on_command)
Gtk.main()
